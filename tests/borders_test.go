package tests

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
)

// layers matches the packages of the request path.
var layers = regexp.MustCompile(`^kvstore/cluster/(quorum|coordinator(/\w+)*)$`)

// plainValues are the structs of layers that only carry values from one to another, as package.Type.
var plainValues = []string{
	"quorum.Assignment", "quorum.Group", "quorum.Tally",
	"lineage.Attempt", "lineage.Verdict", "nodestate.Change", "outbox.Shipment",
	"replicate.Command", "replicate.Payload", "replicate.ReplyList", "replicate.Target", "replicate.UnfinishedWrite",
	"writes.Probe",
}

// TestBordersOfLayers checks that no layer embeds a struct of another one, or assigns to its fields.
func TestBordersOfLayers(t *testing.T) {
	need.Long(t)
	files, sources := read(t)
	byLayer := map[string][]*ast.File{}
	for _, s := range sources {
		if path := "kvstore/" + s.pkg; !s.test && layers.MatchString(path) {
			byLayer[path] = append(byLayer[path], s.file)
		}
	}
	compiled := compiledPackages(t, files)
	for path, syntax := range byLayer {
		_, found := crossings(t, files, compiled, path, syntax...)
		for _, crossing := range found {
			t.Error(crossing)
		}
	}
}

func TestCrossingsAreFound(t *testing.T) {
	files, below := token.NewFileSet(), onePackage{}
	parse := func(text string) *ast.File {
		f, err := parser.ParseFile(files, "", text, 0)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	below.Package, _ = crossings(t, files, nil, "kvstore/cluster/quorum", parse(`package quorum; type T struct{ N int; L []struct{ M int } }`))
	_, found := crossings(t, files, below, "kvstore/cluster/coordinator", parse(`package coordinator
		import "kvstore/cluster/quorum"
		type embeds struct{ *quorum.T }
		type owns struct{ t quorum.T }
		func f(o *owns) { o.t.N++; o.t.L[0].M = 1; o.t = quorum.T{}; _ = o.t.N }`))
	if len(found) != 3 {
		t.Errorf("want one embedding and two assignments: %q", found)
	}
}

type onePackage struct{ *types.Package }

func (p onePackage) Import(string) (*types.Package, error) { return p.Package, nil }

// compiledPackages imports what the layers need from the build cache.
func compiledPackages(t *testing.T, files *token.FileSet) types.Importer {
	out, err := exec.Command("go", "list", "-tags=invariants", "-deps", "-export", "-f={{.ImportPath}} {{.Export}}", "kvstore/cluster/coordinator/...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}

// crossings type-checks a layer, and describes where it reaches into another one.
func crossings(t *testing.T, files *token.FileSet, imports types.Importer, path string, syntax ...*ast.File) (pkg *types.Package, found []string) {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	pkg, err := (&types.Config{Importer: imports}).Check(path, files, syntax, info)
	if err != nil {
		t.Fatal(err)
	}
	check := func(what string, e ast.Expr) {
		if name := foreignStruct(pkg, info.TypeOf(e)); name != "" && !slices.Contains(plainValues, name) {
			found = append(found, fmt.Sprintf("%v: %s %s", files.Position(e.Pos()), what, name))
		}
	}
	var assigned func(ast.Expr)
	assigned = func(e ast.Expr) {
		switch e := ast.Unparen(e).(type) {
		case *ast.SelectorExpr:
			check("assigns to a field of", e.X)
			assigned(e.X)
		case *ast.IndexExpr:
			assigned(e.X)
		}
	}
	for _, f := range syntax {
		for n := range ast.Preorder(f) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for _, left := range n.Lhs {
					assigned(left)
				}
			case *ast.IncDecStmt:
				assigned(n.X)
			case *ast.StructType:
				for _, field := range n.Fields.List {
					if field.Names == nil {
						check("embeds", field.Type)
					}
				}
			}
		}
	}
	return pkg, found
}

// foreignStruct returns the name of a type, or of what it points to, if that is a struct of another layer.
func foreignStruct(here *types.Package, t types.Type) string {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		t = p.Elem()
	}
	named, ok := types.Unalias(t).(*types.Named)
	if !ok {
		return ""
	}
	from := named.Obj().Pkg()
	if _, ok := named.Underlying().(*types.Struct); !ok || from == here || !layers.MatchString(from.Path()) {
		return ""
	}
	return from.Name() + "." + named.Obj().Name()
}

// TestReadersAskTheJudge checks that no reader decides for itself whether a copy may answer.
func TestReadersAskTheJudge(t *testing.T) {
	readers := regexp.MustCompile(`cluster/coordinator/internal/(reads/|reread/|writes/query)`)
	parts := []string{"Lacks", "Votes", "HasPendingEffect", "Vouches", "MayHaveExpired"}
	files, sources := read(t)
	checked := 0
	for _, s := range sources {
		if s.test || !readers.MatchString(files.Position(s.file.Pos()).Filename) {
			continue
		}
		checked++
		for n := range ast.Preorder(s.file) {
			if e, ok := n.(*ast.SelectorExpr); ok && slices.Contains(parts, e.Sel.Name) {
				t.Errorf("%v: %s belongs to package judge", files.Position(e.Pos()), e.Sel.Name)
			}
		}
	}
	if checked == 0 {
		t.Error("no file of a reader was found")
	}
}
