//go:build linux

package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
)

// The columns of the table after the names. The table shows the medians of the rounds, and from
// errorCount on the sums.
const (
	seconds = iota
	keysMoved
	mbMoved
	leastMB
	movedToLeast
	keysPerSecond
	cpuPerKey
	p50
	p99
	p999
	longest
	quietP99
	toQuiet
	errorCount
	stale
	lost
	columns
)

// row is a phase in one round. A column that the phase does not have is NaN.
type row struct {
	node    string // what the fourth node does
	figures [columns]float64
}

// result is the rows of one round: the first quiet time and each change.
type result []row

// result computes the rows and prints the progress. The clients must have ended.
func (m *meter) result(lostKeys int) (rows result) {
	quiet := m.phases[0]
	first := m.row(quiet)
	first.figures[seconds] = m.quiet.Seconds()
	rows = append(rows, first)
	total := float64(payload(m.keys))
	for i := 1; i < len(m.phases); i += 2 {
		p := m.phases[i]
		r, c, took := m.row(p), p.change, p.length().Seconds()
		bytes, least := float64(c.bytes), total*float64(c.least)/float64(c.all)
		if c.bytes == 0 {
			bytes = total * float64(c.keys) / float64(m.keys)
		}
		idle := float64(quiet.cpu) * float64(p.length()) / float64(quiet.length())
		around, _ := m.clients.during(m.phases[i-1].window, m.phases[i+1].window)
		f := &r.figures
		f[keysMoved], f[mbMoved], f[leastMB], f[movedToLeast] = float64(c.keys), bytes/1e6, least/1e6, bytes/least
		f[keysPerSecond], f[cpuPerKey] = float64(c.keys)/took, max(0, float64(p.cpu)-idle)/1e3/float64(max(c.keys, 1))
		f[quietP99] = quantile(around, 0.99)
		f[toQuiet] = f[p99] / f[quietP99]
		rows = append(rows, r)
		fmt.Fprintf(m.progress, "  %s: %.1f s, %d of at least %d parts of %d, %d keys, %.1f of %.1f MB; p99 %.2f ms, quiet %.2f ms\n",
			p.name, took, c.parts, c.least, c.all, c.keys, f[mbMoved], f[leastMB], f[p99], f[quietP99])
	}
	errors, staleReads := map[string]int{}, 0
	for _, w := range m.clients.workers {
		staleReads += w.stale
		for kind, n := range w.errors {
			errors[kind] += n
		}
	}
	last := &rows[len(rows)-1].figures // both are of the whole round
	last[stale], last[lost] = float64(staleReads), float64(lostKeys)
	fmt.Fprintf(m.progress, "  %d stale, %d lost\n", staleReads, lostKeys)
	if m.verbose {
		for _, p := range m.phases {
			fmt.Fprintf(m.progress, "    p99 by the second, %s:%s\n", p.name, m.bySecond(p.window))
		}
		for _, kind := range slices.Sorted(maps.Keys(errors)) {
			fmt.Fprintf(m.progress, "    error %q: %d\n", kind, errors[kind])
		}
	}
	return rows
}

// row returns a row with the figures that every phase has.
func (m *meter) row(p phase) row {
	r := row{node: p.name}
	for i := range r.figures {
		r.figures[i] = math.NaN()
	}
	latencies, failed := m.clients.during(p.window)
	r.figures[seconds], r.figures[errorCount] = p.length().Seconds(), float64(failed)
	for i, part := range []float64{0.5, 0.99, 0.999, 1} {
		r.figures[p50+i] = quantile(latencies, part)
	}
	return r
}

// bySecond returns the p99 of each second of a window.
func (m *meter) bySecond(w window) string {
	var text strings.Builder
	for from := w.from; from < w.to; from += time.Second {
		latencies, _ := m.clients.during(window{from, min(from+time.Second, w.to)})
		fmt.Fprintf(&text, " %.2f", quantile(latencies, 0.99))
	}
	return text.String()
}

func newTable() *harness.Table {
	t := &harness.Table{Text: 2}
	t.Add("system", "node", "s", "keys moved", "MB moved", "least MB", "moved/least", "keys/s", "CPU µs/key",
		"p50", "p99", "p99.9", "max", "quiet p99", "of quiet (min–max)", "errors", "stale", "lost")
	return t
}

// addRows adds the rows of a system, with each figure summed up over the rounds.
func addRows(t *harness.Table, system string, rounds []result) {
	decimals := [columns]int{seconds: 1, mbMoved: 1, leastMB: 1, movedToLeast: 2, cpuPerKey: 1, p50: 2, p99: 2, p999: 2, longest: 2, quietP99: 2, toQuiet: 2}
	for i, first := range rounds[0] {
		cells := []string{system, first.node}
		for column := range columns {
			var values []float64
			sum := 0.0
			for _, r := range rounds {
				values = append(values, r[i].figures[column])
				sum += r[i].figures[column]
			}
			format := harness.Digits(decimals[column])
			switch {
			case math.IsNaN(sum):
				cells = append(cells, "")
			case column >= errorCount:
				cells = append(cells, format(sum))
			case column == toQuiet:
				cells = append(cells, harness.WithRange(values, format))
			default:
				cells = append(cells, format(harness.Median(values)))
			}
		}
		t.Add(cells...)
		system = ""
	}
}
