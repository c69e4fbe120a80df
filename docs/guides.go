// Package docs embeds the manual, so that the console can show it without a network.
//
// A guide is asked for by its file name alone, so no two pages share one. Nodes send such names to each
// other's consoles, also during an upgrade. So a name that the previous release sends has to keep working.
package docs

import (
	"embed"
	"io/fs"
	"path"
)

//go:embed *.md */*.md
var pages embed.FS

// Guide returns the text for a file name such as "backup.md", and the path of its page below docs/.
func Guide(name string) (text []byte, page string, found bool) {
	paths := named(name)
	if len(paths) == 0 {
		return nil, "", false
	}
	text, err := pages.ReadFile(paths[0])
	return text, paths[0], err == nil
}

// named returns the paths of the pages with a file name.
func named(name string) (paths []string) {
	for _, pattern := range []string{"*.md", "*/*.md"} {
		all, _ := fs.Glob(pages, pattern) // fails only for a bad pattern
		for _, p := range all {
			if path.Base(p) == name {
				paths = append(paths, p)
			}
		}
	}
	return paths
}
