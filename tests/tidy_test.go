// Package tests checks the rules of the code base (tidy_test.go) and its documents. Its
// subdirectories test the system as a whole: a simulated cluster (sim), a real cluster under
// network faults (chaos), real clients (compat), the work of an operator (operating), and a server
// under adverse conditions (script).
//
// Each rule is a test that reports the file and line of a violation. Exceptions are in tables here,
// with their reasons.
package tests

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvstore/tests/need"
)

// testPackages matches packages that only tests import. They may import any package.
var testPackages = regexp.MustCompile(`^(tests|benchmarks)(/|$)|test$`)

// These constants limit the length of files. A file over longFile lines probably holds more than
// one idea. Existing exceptions are in longFiles with their length, which may only shrink.
const (
	longestFile = 700
	longFile    = 500
)

var longFiles = map[string]int{}

// packageVariables lists package variables that change after their declaration, with the reason.
var packageVariables = map[string]string{
	"storage/budget.process":  "the budget is that of the one heap of the process",
	"storage/recycle.classes": "its buffers lie on that heap, and hold no state",
	"docs.pages":              "the compiler embeds its files",
	"server/console.page":     "the compiler embeds its files",
}

// source is a Go file of the module.
type source struct {
	path string // slash-separated path from the root of the module
	pkg  string // its directory, such as "." or "storage/internal/wal"
	test bool
	text []byte
	file *ast.File
}

func (s *source) at(files *token.FileSet, p token.Pos) string {
	return fmt.Sprintf("%s:%d", s.path, files.Position(p).Line)
}

const root = ".."

// read returns all Go files of the module, and of the modules inside it. All tests share them.
func read(t *testing.T) (*token.FileSet, []*source) {
	t.Helper()
	sources, err := parsed()
	if err != nil {
		t.Fatal(err)
	}
	if len(sources) < 100 {
		t.Fatalf("found only %d files: this test looks in the wrong place", len(sources))
	}
	return positions, sources
}

var (
	positions = token.NewFileSet()
	parsed    = sync.OnceValues(func() ([]*source, error) { return parseAll(positions) })
)

func parseAll(files *token.FileSet) (sources []*source, err error) {
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if base := d.Name(); name != root && (strings.HasPrefix(base, ".") || base == "node_modules" || base == "testdata") {
				return filepath.SkipDir
			}
			return nil
		}
		if filepath.Ext(name) != ".go" {
			return nil
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, name)
		if err != nil {
			return err
		}
		rel = filepath.ToSlash(rel)
		f, err := parser.ParseFile(files, rel, text, parser.ParseComments)
		if err != nil {
			return err
		}
		sources = append(sources, &source{rel, path.Dir(rel), strings.HasSuffix(rel, "_test.go"), text, f})
		return nil
	})
	return sources, err
}

func TestOnePackageCommentEach(t *testing.T) {
	_, sources := read(t)
	comments := map[string][]string{}
	for _, s := range sources {
		if strings.HasSuffix(s.file.Name.Name, "_test") {
			continue // an external test needs no package comment
		}
		if _, ok := comments[s.pkg]; !ok {
			comments[s.pkg] = nil
		}
		if s.file.Doc != nil {
			comments[s.pkg] = append(comments[s.pkg], s.path)
			want := "Package " + s.file.Name.Name + " "
			if s.file.Name.Name == "main" {
				want = "Command "
			}
			if !strings.HasPrefix(s.file.Doc.Text(), want) {
				t.Errorf("%s: the package comment does not begin with %q", s.path, want)
			}
		}
	}
	for pkg, at := range comments {
		if len(at) != 1 {
			t.Errorf("package %s has %d package comments, not one: %v", pkg, len(at), at)
		}
	}
}

func TestNoInit(t *testing.T) {
	files, sources := read(t)
	for _, s := range sources {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s: avoid init; create the value where it is used", s.at(files, f.Pos()))
			}
		}
	}
}

func TestFileLength(t *testing.T) {
	_, sources := read(t)
	found := map[string]bool{}
	for _, s := range sources {
		lines := bytes.Count(s.text, []byte("\n"))
		recorded, long := longFiles[s.path]
		found[s.path] = true
		switch {
		case lines > longestFile:
			t.Errorf("%s has %d lines; the limit is %d", s.path, lines, longestFile)
		case long && lines > recorded:
			t.Errorf("%s grew from %d to %d lines; it may only shrink", s.path, recorded, lines)
		case long && lines < recorded:
			t.Errorf("%s shrank from %d to %d lines: write that down in longFiles (or remove it there at %d)", s.path, recorded, lines, longFile)
		case !long && lines > longFile:
			t.Errorf("%s has %d lines: over %d lines, split it by idea", s.path, lines, longFile)
		}
	}
	for name := range longFiles {
		if !found[name] {
			t.Errorf("longFiles has %s, which does not exist", name)
		}
	}
}

func TestFormatted(t *testing.T) {
	need.Long(t)
	_, sources := read(t)
	for _, s := range sources {
		got, err := format.Source(s.text)
		if err != nil {
			t.Errorf("%s: %v", s.path, err)
		} else if !bytes.Equal(got, s.text) {
			t.Errorf("%s: run gofmt", s.path)
		}
	}
}

// TestNoUnfinishedWork checks that unfinished work is an issue and not a comment. The words are
// split here, so that the test does not find itself.
func TestNoUnfinishedWork(t *testing.T) {
	files, sources := read(t)
	later := regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|XX` + `X|HA` + `CK)\b`)
	for _, s := range sources {
		for _, group := range s.file.Comments {
			if word := later.FindString(group.Text()); word != "" {
				t.Errorf("%s: %s", s.at(files, group.Pos()), word)
			}
		}
	}
}

func TestNames(t *testing.T) {
	_, sources := read(t)
	vague := regexp.MustCompile(`(^|/|_)(utils?|common|helpers?|base|manager|misc)(\.go$|_|/|$)`)
	for _, s := range sources {
		if vague.MatchString(s.path) {
			t.Errorf("%s: the name does not describe the content", s.path)
		}
	}
}

// TestNoSkips checks that only package need skips tests, because a skipped test looks like one that passes.
func TestNoSkips(t *testing.T) {
	files, sources := read(t)
	for _, s := range sources {
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			x, ok := call.X.(*ast.Ident)
			if ok && s.test && (slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, call.Sel.Name) && len(x.Name) <= 2 || x.Name == "testing" && call.Sel.Name == "Short") {
				t.Errorf("%s: %s.%s: a test runs, fails, or states its need with package need", s.at(files, call.Pos()), x.Name, call.Sel.Name)
			}
			return true
		})
	}
}
