package storage

import "testing"

func TestHeadsPay(t *testing.T) {
	for name, c := range map[string]struct {
		heads, tables, cache int64 // in MB
		want                 bool
	}{
		"long values, ten times the memory": {150, 6500, 90, true},
		"long values, fifty times":          {750, 32500, 90, false},
		"short values, heads in the cache":  {80, 500, 90, true},
		"short values, heads beyond it":     {150, 900, 90, false},
		"tables of a release before 0.4.0":  {0, 6500, 90, false},
	} {
		if got := headsPay(c.heads, c.tables, c.cache); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
