package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// suite is a set of tests; see the package comment.
type suite int

const (
	quick suite = iota
	long
	release
)

var suiteNames = map[string]suite{"quick": quick, "long": long, "release": release}

func parseSuites(list string) (suites []suite, err error) {
	for name := range strings.SplitSeq(list, ",") {
		s, ok := suiteNames[name]
		if !ok {
			return nil, fmt.Errorf("%q is not quick, long or release", name)
		}
		suites = append(suites, s)
	}
	return suites, nil
}

// test is a test function, with the import path of its package.
type test struct{ pkg, name string }

// findTests returns the tests of some suites, in the order of the package patterns.
func findTests(wanted []suite, tags string, patterns []string) (tests []test, err error) {
	list := exec.Command("go", append([]string{"list", "-tags=" + tags, "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles"}, patterns...)...)
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for packages := json.NewDecoder(bytes.NewReader(listed)); packages.More(); {
		var p struct {
			ImportPath, Dir           string
			TestGoFiles, XTestGoFiles []string
		}
		if err := packages.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			for _, d := range file.Decls {
				if f, ok := d.(*ast.FuncDecl); ok && isTest(f) && belongsTo(f, wanted) {
					tests = append(tests, test{p.ImportPath, f.Name.Name})
				}
			}
		}
	}
	return tests, nil
}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

func isTest(f *ast.FuncDecl) bool {
	return f.Recv == nil && testName.MatchString(f.Name.Name) && f.Name.Name != "TestMain"
}

func belongsTo(f *ast.FuncDecl, wanted []suite) bool {
	own, hasMoreSeeds := quick, false
	for _, s := range f.Body.List {
		name, ok := needOf(s)
		if !ok {
			break
		}
		switch name {
		case "NoRace":
		case "MoreSeeds":
			hasMoreSeeds = true
		case "Release":
			own = release
		default:
			own = max(own, long)
		}
	}
	return slices.Contains(wanted, own) || hasMoreSeeds && slices.Max(wanted) > own
}

// needOf returns the function of package need that a statement calls.
func needOf(s ast.Stmt) (name string, ok bool) {
	expression, ok := s.(*ast.ExprStmt)
	if !ok {
		return "", false
	}
	call, ok := expression.X.(*ast.CallExpr)
	if !ok {
		return "", false
	}
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", false
	}
	pkg, ok := function.X.(*ast.Ident)
	return function.Sel.Name, ok && pkg.Name == "need"
}
