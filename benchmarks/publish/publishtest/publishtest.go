// Package publishtest lets a test publish made-up results into copies of the real pages.
package publishtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/benchmarks/publish"
)

// Enter copies the pages of blocks from the repository at root, and makes the copy the working directory.
func Enter(t *testing.T, root string, blocks ...publish.Block) {
	t.Helper()
	dir := t.TempDir()
	for _, b := range blocks {
		page, err := os.ReadFile(filepath.Join(root, b.Page))
		if err == nil {
			err = os.MkdirAll(filepath.Join(dir, filepath.Dir(b.Page)), 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, b.Page), page, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
}

// Text returns what a page has between the marks of a block.
func Text(t *testing.T, b publish.Block) string {
	t.Helper()
	page, err := os.ReadFile(b.Page)
	_, rest, found := strings.Cut(string(page), "<!-- measured: "+b.Name+" -->")
	if err != nil || !found {
		t.Fatalf("no block %v: %v", b, err)
	}
	text, _, _ := strings.Cut(rest, "<!-- end of measured -->")
	return strings.TrimSpace(text)
}
