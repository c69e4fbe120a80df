package config

import (
	"fmt"
	"strings"
)

// lineWidth is the width of comments in the example file.
const lineWidth = 78

// Example returns the content of kvstore.toml.example: all keys with their defaults.
func Example() string {
	c := Default()
	var b strings.Builder
	b.WriteString("# Configuration of a kvstore node. It lists all settings with their defaults.\n" +
		"# A flag (--server.listen=...) overrides an environment variable\n" +
		"# (KVSTORE_SERVER_LISTEN=...), and a variable overrides this file.\n" +
		"# `kvstore config check` shows the effective settings and their origin.\n")
	for _, s := range sections() {
		b.WriteString("\n" + comment(s.doc) + "[" + s.name + "]\n")
		for _, f := range Fields() {
			if f.Section() == s.name {
				b.WriteString("\n" + comment(f.Doc) + comment("Allowed: "+f.Allowed()+"."))
				if followsRing(f.Key) { // a value in the file would override the cluster's
					b.WriteString("# The default depends on the profile of the cluster.\n#")
				}
				b.WriteString(f.Name() + " = " + f.at(c).toml() + "\n")
			}
		}
	}
	return b.String()
}

// comment wraps text into comment lines of lineWidth bytes. Longer words are not split.
func comment(text string) string {
	var b strings.Builder
	line := "#"
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > lineWidth {
			b.WriteString(line + "\n")
			line = "#"
		}
		line += " " + word
	}
	b.WriteString(line + "\n")
	return b.String()
}

// Reference returns the content of docs/reference/configuration.md.
func Reference() string {
	c := Default()
	var b strings.Builder
	b.WriteString("# Configuration\n\n" +
		"This page is generated from `config/fields.go`: `go test ./config -update`.\n\n" +
		"A node reads `kvstore.toml` in its working directory, or the file given by `--config` or `KVSTORE_CONFIG`. " +
		"Other commands [also find the package's file](../start/cluster.md#which-file-a-command-reads). " +
		"Each setting `section.key` is also a flag `--section.key=value` and an environment variable `KVSTORE_SECTION_KEY`. " +
		"A flag overrides a variable, and a variable overrides the file. The node does not start with an unknown key or an invalid value, and prints an error for each. " +
		"It also takes [a `redis.conf` and the flags of `redis-server`](../start/moving.md#redisconf-and-flags).\n\n" +
		"Sizes are whole numbers with `B`, `KiB`, `MiB`, `GiB`, `TiB` (powers of 1024) or `KB`, `MB`, `GB`, `TB` (powers of 1000). " +
		"Durations are written `500ms`, `1s`, `1h30m`. A list is an array in the file, and comma-separated in a flag or a variable.\n\n" +
		"Settings marked *live* can be changed while the node runs: `CONFIG SET section.key value`. The change lasts until the node stops.\n")
	for _, s := range sections() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n| setting | default | allowed | description |\n|---|---|---|---|\n", s.name, s.doc)
		for _, f := range Fields() {
			if f.Section() != s.name {
				continue
			}
			doc := f.Doc
			if f.Runtime {
				doc += " *Live.*"
			}
			if f.Scoped {
				doc += " *[Shared](../operate/settings.md#config-set).*"
			}
			fmt.Fprintf(&b, "| `%s` | `%s` | %s | %s |\n", f.Key, f.at(c).toml(), f.Allowed(), doc)
		}
	}
	return b.String()
}

// File returns a configuration file with the settings that are not at their defaults, in the order
// of Fields.
func File(c *Config) string {
	var b strings.Builder
	for _, s := range sections() {
		heading := "[" + s.name + "]\n"
		for _, f := range Fields() {
			if c.isSet(f.Key) && f.Section() == s.name {
				b.WriteString(heading + f.Name() + " = " + f.at(c).toml() + "\n")
				heading = ""
			}
		}
	}
	return b.String()
}
