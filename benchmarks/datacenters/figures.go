//go:build linux

package main

import (
	"slices"

	"kvstore/benchmarks/harness"
)

// figure is a row of the table, with a value for each round.
type figure struct {
	name   string
	digits int // after the point
	values []float64
}

// figures are in the order of their first measurement.
type figures []figure

func (all *figures) record(name string, value float64, digits int) {
	i := slices.IndexFunc(*all, func(f figure) bool { return f.name == name })
	if i < 0 {
		i, *all = len(*all), append(*all, figure{name: name, digits: digits})
	}
	(*all)[i].values = append((*all)[i].values, value)
}

func (all *figures) table() *harness.Table {
	table := &harness.Table{Text: 1}
	table.Add("figure", "median (min–max)")
	for _, f := range *all {
		table.Add(f.name, harness.WithRange(f.values, harness.Digits(f.digits)))
	}
	return table
}
