package tests

import (
	"go/ast"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	codeSpan   = regexp.MustCompile("`([^`]+)`")
	sourceFile = regexp.MustCompile(`^[a-zA-Z][\w/.-]*\.(go|md|js|mjs|py|sh|txt|yaml|yml)$`)
	folderPath = regexp.MustCompile(`^(?:go (?:doc|run|test) )?(?:\./)?((\w+)(?:/[\w-]+)+)(?:/?$| |\.[A-Z])`)
	goName     = regexp.MustCompile(`^(?:\w+/)*((?:[a-zA-Z][a-zA-Z0-9]*\.)*[a-zA-Z][a-zA-Z0-9]*)(?:\(.*\))?$`)
	mixedCase  = regexp.MustCompile(`[a-z][A-Z]|[A-Z][a-z]`)
	plainWord  = regexp.MustCompile(`\w+`)
)

// citable is everything that a page may cite. Comments add nothing, because they outlast names too.
type citable struct {
	pages     []string
	paths     map[string]bool            // each file and folder, with any number of its parents
	names     map[string]bool            // identifiers, and the words of deploy/
	byPackage map[string]map[string]bool // the identifiers of the packages with a name
	foreign   []string                   // citations of other software
}

func findCitable(t *testing.T) *citable {
	c := &citable{paths: map[string]bool{}, names: map[string]bool{}, byPackage: map[string]map[string]bool{},
		foreign: strings.Fields(text(t, "tests/testdata/foreign_names.txt"))}
	err := fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "node_modules", "dist"}, entry.Name()) {
			return fs.SkipDir
		}
		for rest := file; rest != ""; _, rest, _ = strings.Cut(rest, "/") {
			c.paths[rest] = true
		}
		if path.Ext(file) == ".md" && file != "CHANGELOG.md" { // the changelog describes earlier trees
			c.pages = append(c.pages, file)
		}
		if strings.HasPrefix(file, "deploy/") && !entry.IsDir() {
			for _, word := range plainWord.FindAllString(text(t, file), -1) {
				c.names[word] = true
			}
		}
		return nil
	})
	if err != nil || len(c.pages) < 50 {
		t.Fatalf("found %d pages: %v", len(c.pages), err)
	}
	_, sources := read(t)
	for _, s := range sources {
		c.addNames(s.file)
	}
	return c
}

func (c *citable) addNames(file *ast.File) {
	if c.byPackage[file.Name.Name] == nil {
		c.byPackage[file.Name.Name] = map[string]bool{}
	}
	own := c.byPackage[file.Name.Name]
	for node := range ast.Preorder(file) {
		if id, ok := node.(*ast.Ident); ok {
			c.names[id.Name], own[id.Name] = true, true
		}
	}
}

// isGone reports whether a span of code looks like a file, a folder or a Go name, and none exists.
// Words in one case pass, because settings and commands look the same.
func (c *citable) isGone(span string) bool {
	if slices.Contains(c.foreign, span) {
		return false
	}
	if sourceFile.MatchString(span) {
		return !c.paths[span]
	}
	if folder := folderPath.FindStringSubmatch(span); folder != nil && c.paths[folder[2]] && !c.paths[folder[1]] {
		return true
	}
	name := goName.FindStringSubmatch(span)
	if name == nil {
		return false
	}
	parts, known := strings.Split(name[1], "."), c.names
	if own := c.byPackage[parts[0]]; own != nil && ast.IsExported(parts[len(parts)-1]) {
		known = own
	}
	return slices.ContainsFunc(parts, func(part string) bool { return mixedCase.MatchString(part) && !known[part] })
}

func TestPagesCiteWhatExists(t *testing.T) {
	c := findCitable(t)
	for span, want := range map[string]bool{
		"server/pipeline/series.go": false, "storage/series.go": true,
		"go doc ./cluster/op": false, "go doc ./cluster/absent": true,
		"op.Request": false, "wal.InTx": true, "noSuchName": true, "server.max_value": false,
	} {
		if c.isGone(span) != want {
			t.Errorf("isGone(%q) is not %v", span, want)
		}
	}
	for _, page := range c.pages {
		for _, span := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(text(t, page), ""), -1) {
			if c.isGone(span[1]) {
				t.Errorf("%s cites %s, which is neither in the code nor in testdata/foreign_names.txt", page, span[1])
			}
		}
	}
}
