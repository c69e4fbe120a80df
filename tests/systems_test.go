package tests

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/need"
)

func TestOtherSystemsGetOneLine(t *testing.T) {
	need.Long(t)
	for _, system := range [][]string{{"GOOS=windows", "GOARCH=amd64"}, {"GOOS=linux", "GOARCH=386"}, {"GOOS=linux", "GOARCH=arm"}} {
		build := exec.Command("go", "build", "-o", os.DevNull, ".")
		build.Dir, build.Env = root, append(os.Environ(), system...)
		out, err := build.CombinedOutput()
		if err == nil || strings.Count(string(out), "\n") != 1 || !strings.Contains(string(out), "kvstore needs a 64-bit Linux or macOS") {
			t.Errorf("%v: %v: %s", system, err, out)
		}
	}
}

// listedPackage is what go list says of a package.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
}

// importerFunc implements types.Importer.
type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// A compilation for each system takes minutes. `make cross` does that.
func TestTypesFitOtherSystems(t *testing.T) {
	need.Long(t)
	for _, system := range []string{"linux", "darwin"} {
		list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", ".")
		list.Dir, list.Env = root, append(os.Environ(), "GOOS="+system, "GOARCH=arm64", "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			t.Fatalf("list the packages for %s: %v", system, err)
		}
		checked := map[string]*types.Package{"unsafe": types.Unsafe}
		for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); {
			var p listedPackage
			if err = packages.Decode(&p); err == nil && checked[p.ImportPath] == nil {
				checked[p.ImportPath], err = p.check(checked)
			}
			if err != nil {
				t.Fatalf("%s/arm64: %v", system, err)
			}
		}
	}
}

// check checks the types of a package whose imports are checked. It reads only the declarations of other modules.
func (p *listedPackage) check(checked map[string]*types.Package) (*types.Package, error) {
	var files []*ast.File
	positions := token.NewFileSet()
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{
		IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath, "kvstore"),
		Sizes:            types.SizesFor("gc", "arm64"),
		Importer:         importerFunc(func(path string) (*types.Package, error) { return checked[cmp.Or(p.ImportMap[path], path)], nil }),
	}
	return config.Check(p.ImportPath, positions, files, nil)
}
