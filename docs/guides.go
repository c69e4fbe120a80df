// Package docs embeds the manual, so that the console can show it without a network.
//
// A guide is asked for by its file name alone, so no two pages share one. Nodes send such names to each
// other's consoles, also across releases. A name that a release has served therefore works for good.
package docs

import (
	"embed"
	"io/fs"
	"path"
)

//go:embed *.md */*.md
var pages embed.FS

// joined has the names that no page has any more, with the pages that took their sections.
var joined = map[string][]string{
	"access.md":              {"operate/security.md"},
	"backup-details.md":      {"operate/backup.md"},
	"blocking.md":            {"use/queues.md"},
	"chart.md":               {"start/kubernetes.md"},
	"cluster-clients.md":     {"use/clients.md"},
	"collections.md":         {"use/types.md"},
	"compatibility.md":       {"use/differences.md"},
	"data-centres.md":        {"use/consistency.md"},
	"disks.md":               {"operate/sizing.md"},
	"eviction.md":            {"use/cache.md"},
	"exceptions.md":          {"use/guarantees.md"},
	"failure-details.md":     {"failures.md"},
	"fallbacks.md":           {"use/dynamo.md"},
	"hot-keys.md":            {"operate/monitoring.md"},
	"memory.md":              {"operate/sizing.md"},
	"merging.md":             {"use/conflicts.md"},
	"monitoring-details.md":  {"operate/monitoring.md"},
	"move-details.md":        {"start/moving.md", "start/way-back.md"},
	"networks.md":            {"start/cluster.md"},
	"operating.md":           {"start/cluster.md", "operate/sizing.md", "operate/nodes.md", "operate/monitoring.md"},
	"pipelines.md":           {"use/clients.md"},
	"precedence.md":          {"operate/settings.md"},
	"primaries.md":           {"use/transactions.md"},
	"pubsub-details.md":      {"use/pubsub.md"},
	"rebalancing.md":         {"operate/nodes.md"},
	"releases.md":            {"operate/upgrading.md"},
	"repair.md":              {"operate/nodes.md"},
	"replication.md":         {"use/consistency.md"},
	"repository.md":          {"operate/backup.md"},
	"resources.md":           {"operate/sizing.md"},
	"ring-changes.md":        {"operate/nodes.md"},
	"scope.md":               {"use/profile.md", "operate/settings.md"},
	"script-details.md":      {"use/scripts.md"},
	"slow.md":                {"operate/monitoring.md"},
	"software.md":            {"use/differences.md"},
	"streams.md":             {"use/types.md"},
	"strict.md":              {"use/dynamo.md", "use/locks.md", "use/errors.md"},
	"timeouts.md":            {"use/errors.md"},
	"transaction-details.md": {"use/transactions.md"},
	"users.md":               {"operate/security.md"},
}

// Guide returns the text for a file name such as "backup.md", and the path of its page below docs/.
// For a name that was split, it returns the text of all its pages and the path of the first.
func Guide(name string) (text []byte, page string, found bool) {
	paths := joined[name]
	if paths == nil {
		paths = named(name)
	}
	for _, p := range paths {
		content, err := pages.ReadFile(p)
		if err != nil {
			return nil, "", false
		}
		if text != nil {
			text = append(text, '\n')
		}
		text = append(text, content...)
	}
	if text == nil {
		return nil, "", false
	}
	return text, paths[0], true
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
