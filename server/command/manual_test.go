package command

import (
	"fmt"
	"slices"
	"strings"
)

// Manual returns the content of docs/reference/commands.md: the commands of each group, and a table that
// compares them with Redis 8.8.
func (t *Table) Manual() string {
	var b strings.Builder
	b.WriteString(manualIntro)
	for _, kind := range valueTypes[1:] {
		t.writeGroup(&b, kind.group, kind.title)
	}
	for _, g := range []struct {
		group Group
		title string
	}{
		{GroupBitmap, "Bits"}, {GroupHyperLogLog, "HyperLogLogs"}, {GroupGeo, "Geospatial indexes"},
		{GroupGeneric, "Keys"}, {GroupConnection, "Connection"}, {GroupServer, "Server"},
		{GroupTransactions, "Transactions"}, {GroupScripting, "Scripts"},
		{GroupPubSub, "Publish/subscribe"},
		{GroupCluster, "Cluster"}, {GroupKvstore, "Consistency and versions"},
	} {
		t.writeGroup(&b, g.group, g.title)
	}
	t.writeCompatibility(&b)
	return b.String()
}

const manualIntro = `# Commands

This page is generated from the command table of the server: ` + "`go test ./server/command -run TestDocs -update`" + `.

Replies and errors are those of Redis 7.2, and for later commands and options those of Redis 8.8, except where a description says otherwise. *Write* marks commands that
change keys. Commands on several keys work across slots on any node. [Transactions](../use/transactions.md#several-keys) says which of them are atomic.
Commands on a whole database cover all nodes. With [redirects](../use/clients.md#counting-and-listing-keys) they cover only one node.

A complexity counts the records that a command reads. A plain string is one record, which [each write to it reads whole](collections.md#bits-and-long-strings), and EXPIRE and PERSIST store again.
So is a [JSON document](json.md).

A key has at most 64 KiB, and a reply that can repeat an element 512 MiB. LINSERT between the two latest insertions works about
2,000 times in a row. [Data types](../use/types.md#limits) has all limits.
`

func (t *Table) writeGroup(b *strings.Builder, g Group, title string) {
	var rows []*Command
	for _, c := range t.all {
		if c.Group == g && c.hasImplementation() {
			rows = append(rows, c)
		}
	}
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n## %s\n\n| command | description | complexity |\n|---|---|---|\n", title)
	for _, c := range rows {
		call := strings.TrimSpace(c.title() + " " + Syntax(c.Args))
		summary := c.Summary
		if c.Writes() {
			summary += " *Write.*"
		}
		if c.Deprecated != "" {
			summary += " Deprecated since Redis " + c.Deprecated + ", replaced by " + c.ReplacedBy + "."
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", cell(call), cell(summary), cell(c.Complexity))
	}
}

// cell escapes the vertical bars in a table cell.
func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

func (t *Table) writeCompatibility(b *strings.Builder) {
	groups := redisCommands()
	known, total := 0, 0
	names := map[string]bool{}
	var rows strings.Builder
	for _, g := range groups {
		var have, lack []string
		for _, name := range g.names {
			names[name] = true
			total++
			shown := "`" + cell(upper(strings.ReplaceAll(name, "|", " "))) + "`"
			if t.has(name) {
				known++
				have = append(have, shown)
			} else {
				lack = append(lack, shown)
			}
		}
		fmt.Fprintf(&rows, "| %s | %s | %s |\n", g.group, strings.Join(have, " "), strings.Join(lack, " "))
	}
	fmt.Fprintf(b, "\n## Compatibility with Redis 8.8\n\nkvstore has %d of the %d commands and subcommands of Redis 8.8. "+
		"The others return `ERR unknown command` or `ERR unknown subcommand`.\n\n"+
		"Of its modules kvstore has [JSON](json.md). Search, time series, Bloom filters and the other probabilistic types, and vector sets are missing.\n\n"+
		"| group | supported | not supported |\n|---|---|---|\n%s", known, total, rows.String())
	var own []string
	for _, c := range t.all {
		if !names[c.fullName] && c.hasImplementation() {
			own = append(own, "`"+c.title()+"`")
		}
	}
	slices.Sort(own)
	if len(own) > 0 {
		fmt.Fprintf(b, "\nNot in Redis 8.8 without its modules: %s.\n", strings.Join(own, " "))
	}
}

// has reports whether the table has a command of Redis, given in the notation of COMMAND LIST.
func (t *Table) has(name string) bool { return t.find([]byte(name)) != nil }
