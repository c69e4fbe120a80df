// Package docs embeds the guides, so that the console can show them without a network.
package docs

import "embed"

// Guides holds the pages for operators.
//
//go:embed failures.md operating.md consistency.md
var Guides embed.FS
