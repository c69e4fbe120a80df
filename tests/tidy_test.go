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
	"strconv"
	"strings"
	"testing"
)

// imports lists which packages of this module each package may import. It does not contain packages
// that only tests use (rpctest, gossiptest): see testPackages.
var imports = map[string][]string{
	".":           {"server/cli"},
	"config":      {"resp/listen"},
	"docs":        {},
	"resp/listen": {},
	"resp":        {"resp/listen", "storage/pieces"},

	"server/cli":     {"storage/budget", "cluster/node/backup", "cluster/keyspace/evict", "server/migrate", "resp/client", "server/sentinel", "cluster", "cluster/coordinator/hot", "cluster/ring", "config", "resp/listen", "resp", "server", "server/admin", "server/command", "server/logging", "server/push", "storage", "storage/offline", "storage/vfs", "server/console", "server/lua", "server/acl", "server/spool", "cluster/op"},
	"server":         {"storage/budget", "cluster/keyspace/evict", "resp/listen", "cluster/pubsub", "server/push", "cluster/coordinator", "resp", "server/command", "storage/pieces", "storage/prefetch", "server/lua", "server/acl", "cluster/op"},
	"server/admin":   {"resp/listen", "server/console"},
	"server/command": {"storage/budget", "cluster/types/stream", "cluster/keyspace/evict", "server/geo", "cluster/vclock/hll", "cluster/pubsub", "server/push", "cluster/types/collection", "cluster", "cluster/coordinator", "cluster/ring", "cluster/vclock", "resp/listen", "resp", "storage/pieces", "server/lua", "server/rdb", "server/acl", "server/spool", "cluster/op"},
	"server/spool":   {"storage/budget", "cluster/types/collection", "cluster/vclock", "storage/vfs"},
	"server/rdb":     {"cluster/types/stream"},
	"server/geo":     {},
	"server/logging": {},
	"server/lua":     {"storage/budget", "resp", "server/lua/lib", "server/lua/vm"},
	"server/lua/lib": {"server/lua/vm"},
	"server/lua/vm":  {},
	"server/push":    {"storage/budget", "cluster/pubsub", "resp"},
	"server/acl":     {"cluster/node/registry", "resp"},
	"server/console": {"docs"},

	"server/sentinel":      {"resp", "resp/listen"},
	"server/migrate":       {"cluster/types/stream", "cluster/ring", "resp/client", "server/migrate/group", "server/rdb"},
	"server/migrate/group": {"resp/client"},
	"resp/client":          {"resp"},

	"cluster": {"cluster/node"},
	"cluster/node": {"cluster/node/prefix", "cluster/keyspace/evict", "cluster/merkle", "cluster/node/backup", "cluster/rpc/call", "cluster/ring/consensus", "cluster/coordinator", "cluster/replica/datadir", "cluster/replica/engine", "cluster/hints/handoff", "cluster/hints", "cluster/vclock/hlc", "cluster/coordinator/hot",
		"cluster/keyspace", "cluster/coordinator/lead", "cluster/node/load", "cluster/member", "cluster/gossip/memberkey", "cluster/gossip", "cluster/pubsub", "cluster/gossip/reach", "cluster/node/registry", "cluster/node/release", "cluster/member/removal", "cluster/replica", "cluster/ring", "cluster/rpc", "cluster/owner/term", "cluster/ring/transfer", "cluster/vclock", "cluster/rpc/wire", "cluster/internal/work",
		"storage", "storage/key", "storage/vfs", "cluster/op"},
	"cluster/merkle":             {"cluster/vclock/hlc", "cluster/replica", "cluster/ring", "cluster/vclock", "storage/key", "storage/pieces"},
	"cluster/node/backup":        {"storage/corrupt", "storage/vfs"},
	"cluster/rpc/call":           {"cluster/vclock/hlc", "cluster/ring", "cluster/rpc", "cluster/rpc/wire", "cluster/internal/work", "storage/pieces"},
	"cluster/types/collection":   {"storage/budget", "cluster/vclock/hlc", "cluster/vclock"},
	"cluster/types/stream":       {"cluster/types/collection", "cluster/vclock/hlc", "cluster/vclock", "storage/pieces"},
	"cluster/ring/consensus":     {"cluster/ring"},
	"cluster/coordinator":        {"cluster/owner/journal", "storage/budget", "cluster/owner/term", "cluster/types/collection", "cluster/vclock/hlc", "cluster/coordinator/hot", "cluster/replica", "cluster/ring", "cluster/vclock", "cluster/rpc/wire", "storage/pieces", "storage/prefetch", "cluster/op", "cluster/internal/invariant", "cluster/owner"},
	"cluster/replica/datadir":    {"cluster/ring/consensus", "cluster/ring/forming", "cluster/vclock/hlc", "cluster/ring", "storage/corrupt", "storage/vfs"},
	"cluster/replica/engine":     {"storage/budget", "cluster/replica", "cluster/ring", "cluster/vclock", "storage", "storage/key", "storage/vfs", "cluster/op"},
	"cluster/keyspace/evict":     {"cluster/rpc/call", "cluster/coordinator", "cluster/vclock/hlc", "cluster/op", "cluster/replica", "cluster/ring", "cluster/vclock", "cluster/internal/work"},
	"cluster/ring/forming":       {"cluster/ring"},
	"cluster/hints/handoff":      {"cluster/rpc/call", "cluster/replica/engine", "cluster/hints", "cluster/replica", "cluster/ring", "cluster/ring/transfer", "cluster/vclock", "cluster/internal/work", "storage", "cluster/op"},
	"cluster/hints":              {"cluster/replica", "cluster/ring", "storage/key", "storage/pieces"},
	"cluster/vclock/hlc":         {},
	"cluster/vclock/hll":         {},
	"cluster/coordinator/hot":    {"cluster/ring"},
	"cluster/keyspace":           {"storage/budget", "cluster/rpc/call", "cluster/coordinator", "cluster/replica/engine", "cluster/vclock/hlc", "cluster/replica", "cluster/ring", "cluster/vclock", "cluster/internal/work", "storage", "storage/key", "cluster/op"},
	"cluster/coordinator/lead":   {"cluster/rpc/call", "cluster/coordinator", "cluster/vclock/hlc", "cluster/replica", "cluster/ring", "cluster/internal/work", "storage/pieces", "cluster/owner"},
	"cluster/node/load":          {"cluster/rpc/call", "cluster/hints", "cluster/ring", "cluster/internal/work", "storage"},
	"cluster/member":             {"cluster/rpc/call", "cluster/ring/consensus", "cluster/coordinator", "cluster/replica/datadir", "cluster/replica/engine", "cluster/ring/forming", "cluster/vclock/hlc", "cluster/gossip/memberkey", "cluster/gossip", "cluster/op", "cluster/gossip/reach", "cluster/replica", "cluster/ring", "cluster/rpc", "cluster/vclock", "cluster/rpc/wire", "cluster/internal/work", "storage/key"},
	"cluster/gossip/memberkey":   {},
	"cluster/gossip":             {"cluster/gossip/memberkey", "cluster/ring", "resp/listen"},
	"cluster/op":                 {"storage/budget", "cluster/types/collection", "cluster/vclock/hlc", "cluster/ring", "cluster/vclock", "cluster/vclock/hll"},
	"cluster/internal/invariant": {},
	"cluster/owner":              {"cluster/vclock/hlc", "cluster/internal/invariant", "cluster/ring", "cluster/owner/term", "cluster/vclock"},
	"cluster/pubsub":             {"cluster/coordinator", "cluster/replica", "cluster/ring", "cluster/rpc/wire", "resp", "cluster/op"},
	"cluster/gossip/reach":       {"cluster/coordinator", "cluster/gossip", "cluster/ring", "cluster/internal/work", "cluster/owner"},
	"cluster/node/release":       {"cluster/op", "cluster/ring", "cluster/rpc"},
	"cluster/member/removal":     {"cluster/merkle", "cluster/rpc/call", "cluster/replica/datadir", "cluster/vclock/hlc", "cluster/gossip", "cluster/gossip/reach", "cluster/ring", "cluster/internal/work"},
	"cluster/owner/journal":      {"cluster/vclock/hlc", "cluster/ring", "cluster/owner/term", "cluster/vclock"},
	"cluster/replica":            {"cluster/owner/journal", "storage/budget", "cluster/owner/term", "cluster/types/collection", "cluster/vclock/hlc", "cluster/ring", "cluster/vclock", "storage/key", "storage/pieces", "storage/prefetch"},
	"cluster/node/prefix":        {"cluster/op", "cluster/node/registry", "cluster/ring"},
	"cluster/node/registry":      {"cluster/ring", "cluster/internal/work", "cluster/op"},
	"cluster/ring":               {},
	"cluster/rpc":                {"storage/budget", "cluster/ring", "cluster/rpc/wire", "resp/listen", "storage/pieces"},
	"cluster/owner/term":         {"cluster/vclock/hlc", "cluster/ring", "cluster/vclock", "cluster/internal/work", "cluster/internal/invariant"},
	"cluster/ring/transfer":      {"cluster/ring"},
	"cluster/vclock":             {"cluster/vclock/hlc", "cluster/vclock/hll", "storage/pieces"},
	"cluster/rpc/wire":           {"cluster/ring", "storage/pieces", "storage/prefetch"},
	"cluster/internal/work":      {},

	"storage": {"storage/budget", "storage/cache", "storage/compaction", "storage/corrupt", "storage/entry", "storage/manifest", "storage/memtable",
		"storage/sstable", "storage/sum", "storage/vfs", "storage/wal", "storage/pieces"},
	"storage/budget":     {},
	"storage/cache":      {"storage/prefetch"},
	"storage/compaction": {"storage/entry", "storage/sstable"},
	"storage/corrupt":    {},
	"storage/entry":      {},
	"storage/key":        {},
	"storage/manifest":   {"storage/corrupt", "storage/sum", "storage/vfs", "storage/wal"},
	"storage/memtable":   {"storage/entry", "storage/key", "storage/pieces", "storage/prefetch"},
	"storage/offline": {"storage", "storage/compaction", "storage/corrupt", "storage/entry", "storage/key", "storage/manifest",
		"storage/sstable", "storage/vfs", "storage/wal"},
	"storage/pieces":   {},
	"storage/prefetch": {},
	"storage/sstable":  {"storage/budget", "storage/cache", "storage/corrupt", "storage/entry", "storage/key", "storage/pieces", "storage/prefetch", "storage/vfs"},
	"storage/sum":      {},
	"storage/vfs":      {},
	"storage/wal":      {"storage/corrupt", "storage/pieces", "storage/vfs"},
}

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
	"storage/budget.process": "the budget is that of the one heap of the process",
	"docs.Guides":            "the compiler embeds its files",
	"server/console.page":    "the compiler embeds its files",
}

// source is a Go file of the module.
type source struct {
	path string // slash-separated path from the root of the module
	pkg  string // its directory, such as "." or "storage/wal"
	test bool
	text []byte
	file *ast.File
}

func (s *source) at(files *token.FileSet, p token.Pos) string {
	return fmt.Sprintf("%s:%d", s.path, files.Position(p).Line)
}

const root = ".."

// read parses all Go files of the module, and of the modules inside it.
func read(t *testing.T) (*token.FileSet, []*source) {
	t.Helper()
	files := token.NewFileSet()
	var sources []*source
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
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
	if err != nil {
		t.Fatal(err)
	}
	if len(sources) < 100 {
		t.Fatalf("found only %d files: this test looks in the wrong place", len(sources))
	}
	return files, sources
}

func TestImportGraph(t *testing.T) {
	files, sources := read(t)
	seen := map[string]bool{}
	for _, s := range sources {
		if s.test || testPackages.MatchString(s.pkg) {
			continue
		}
		seen[s.pkg] = true
		allowed, known := imports[s.pkg]
		if !known {
			t.Errorf("%s: package %s is not in the table of imports", s.path, s.pkg)
			continue
		}
		for _, spec := range s.file.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if ours, ok := strings.CutPrefix(name, "kvstore/"); ok && !slices.Contains(allowed, ours) {
				t.Errorf("%s: %s must not import %s", s.at(files, spec.Pos()), s.pkg, ours)
			}
		}
	}
	for pkg := range imports {
		if !seen[pkg] {
			t.Errorf("the table of imports has %s, which does not exist", pkg)
		}
	}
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

// TestNoSkips checks that no test is skipped, because a skipped test looks like one that passes.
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
				t.Errorf("%s: %s.%s: a test runs or fails", s.at(files, call.Pos()), x.Name, call.Sel.Name)
			}
			return true
		})
	}
}
