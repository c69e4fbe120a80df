//go:build linux

package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// The layout of the chart, in pixels.
const (
	chartLeft, chartTop   = 140, 78 // for the names of the workloads; for the headings
	panelWidth, rowHeight = 350, 28
	barHeight             = 11
	doubling              = 36 // the length of a bar for the factor 2
	mostDoublings         = 4  // longer bars are cut, and keep their figure
)

// chart draws the ratios of throughput on logarithmic axes, with a panel for each peer. The targets
// are those of startSizes. The chart has its own background, so it is legible on any page.
func chart(comparisons []*comparison) string {
	peers := []string{"one Redis", "one Kvrocks"}
	series := []struct{ name, colour string }{{"kvstore, one node", "#0b62c4"}, {"kvstore, three nodes with three copies", "#e08a1e"}}
	width, bottom := chartLeft+len(peers)*panelWidth+10, chartTop+len(comparisons)*rowHeight
	var svg strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	text := func(x, y int, anchor string, size int, s string) {
		add(`<text x="%d" y="%d" text-anchor="%s" font-size="%d">%s</text>`, x, y, anchor, size, html.EscapeString(s))
	}
	rect := func(x, y, w, h int, colour string) {
		add(`<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>`, x, y, w, h, colour)
	}
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" fill="#1f2328">`, width, bottom+10)
	rect(0, 0, width, bottom+10, "#ffffff")
	for i, s := range series {
		rect(chartLeft+i*170, 14, barHeight, barHeight, s.colour)
		text(chartLeft+i*170+16, 24, "start", 13, s.name)
	}
	for row, c := range comparisons {
		if row%2 == 0 {
			rect(0, chartTop+row*rowHeight, width, rowHeight, "#f1f3f5")
		}
		text(12, chartTop+row*rowHeight+18, "start", 13, c.workload.String())
	}
	for peer, name := range peers {
		axis := chartLeft + peer*panelWidth + panelWidth/2
		text(axis, chartTop-26, "middle", 14, "throughput as a multiple of "+name)
		text(axis-8, chartTop-8, "end", 11, "kvstore is slower")
		text(axis+8, chartTop-8, "start", 11, "kvstore is faster")
		for row, c := range comparisons {
			for i, s := range series {
				ratio := medianRatio(c.runs[len(peers)+i], c.runs[peer], opsPerSecond)
				length := int(min(math.Abs(math.Log2(ratio)), mostDoublings) * doubling)
				x, label, anchor := axis, axis+length+4, "start"
				if ratio < 1 {
					x, label, anchor = axis-length, axis-length-4, "end"
				}
				y := chartTop + row*rowHeight + 3 + i*barHeight
				rect(x, y, length, barHeight, s.colour)
				text(label, y+barHeight-1, anchor, 11, fmt.Sprintf("%.2f", ratio))
			}
		}
		rect(axis, chartTop-18, 1, bottom-chartTop+18, "#57606a")
	}
	add("</svg>")
	return svg.String()
}
