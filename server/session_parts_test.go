package server

import (
	"go/ast"
	"go/build"
	goparser "go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// TestPartsOwnTheirFields checks that a session embeds nothing, that no part holds the session or
// the server, and that only the methods of a part change its fields.
func TestPartsOwnTheirFields(t *testing.T) {
	dir, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	positions, files := token.NewFileSet(), make([]*ast.File, len(dir.GoFiles))
	for i, name := range dir.GoFiles {
		if files[i], err = goparser.ParseFile(positions, name, nil, 0); err != nil {
			t.Fatal(err)
		}
	}
	// Imports stay unresolved, which is fast. The types of this package are enough.
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, _ := (&types.Config{Error: func(error) {}}).Check("server", positions, files, info)
	owners := ownersOfFields(t, pkg.Scope().Lookup("session").Type().Underlying().(*types.Struct))
	changes := 0
	for _, file := range files {
		for _, decl := range file.Decls {
			receiver := ""
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv != nil {
				receiver = types.ExprString(fn.Recv.List[0].Type)
			}
			for node := range ast.Preorder(decl) {
				for _, target := range changedBy(node) {
					field, ok := target.(*ast.SelectorExpr)
					if !ok || owners[info.Uses[field.Sel]] == "" {
						continue
					}
					changes++
					if owner := owners[info.Uses[field.Sel]]; receiver != "*"+owner {
						t.Errorf("%s: only the methods of %s may change %s", positions.Position(field.Pos()), owner, field.Sel)
					}
				}
			}
		}
	}
	if changes == 0 {
		t.Error("found no change of any part")
	}
}

// ownersOfFields returns the name of the part for each field of a part.
func ownersOfFields(t *testing.T, session *types.Struct) map[types.Object]string {
	owners := map[types.Object]string{}
	for part := range session.Fields() {
		if part.Embedded() {
			t.Errorf("session embeds %s", part.Name())
		}
		fields, ok := part.Type().Underlying().(*types.Struct)
		if !ok {
			continue
		}
		for field := range fields.Fields() {
			owners[field] = part.Type().(*types.Named).Obj().Name()
			if held := field.Type().String(); held == "*server.session" || held == "*server.Server" {
				t.Errorf("%s holds a %s", part.Name(), held)
			}
		}
	}
	return owners
}

// changedBy returns what an assignment or an atomic operation changes.
func changedBy(node ast.Node) []ast.Expr {
	switch n := node.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.SelectorExpr:
		if slices.Contains([]string{"Store", "Add", "Swap", "CompareAndSwap"}, n.Sel.Name) {
			return []ast.Expr{n.X}
		}
	}
	return nil
}
