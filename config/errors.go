package config

import (
	"fmt"
	"strings"
)

// Error is an error in the configuration. It is a single line.
type Error struct {
	Key     string // section.key, or the invalid key
	Value   string // as given; empty for an unknown key, and then not shown
	Origin  string // where it was set
	Problem string // what is wrong
	Allowed string // the allowed values
}

// Error implements error.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Key)
	if e.Value != "" {
		fmt.Fprintf(&b, " = %s", e.Value)
	}
	if e.Origin != "" {
		fmt.Fprintf(&b, " (%s)", e.Origin)
	}
	b.WriteString(": " + e.Problem)
	if e.Allowed != "" {
		b.WriteString("; allowed: " + e.Allowed)
	}
	return b.String()
}

// Errors is a list of all errors, in the order of the settings.
type Errors []*Error

// Error returns one line per error.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, err := range e {
		lines[i] = err.Error()
	}
	return strings.Join(lines, "\n")
}

// orNil returns nil if the list is empty.
func (e Errors) orNil() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// unknownKey returns the error for an unknown key. It suggests a similar key if there is one.
func unknownKey(key, origin string) *Error {
	e := &Error{Key: key, Origin: origin, Problem: "unknown key"}
	if step, isRemoved := removedSettings()[key]; isRemoved {
		e.Problem = step
	} else if near := nearest(key); near != "" {
		e.Problem += ", did you mean " + near + "?"
	} else {
		e.Problem += ", see kvstore help config"
	}
	return e
}

// nearest returns the known key with the smallest edit distance from key, if the distance suggests
// a typo. Otherwise it returns the key with the same name in another section, if there is exactly
// one.
func nearest(key string) string {
	best, fewest := "", 1+max(2, len(key)/4)
	var sameName []string
	for _, f := range Fields() {
		if d := distance(key, f.Key); d < fewest {
			best, fewest = f.Key, d
		}
		if key[strings.LastIndexByte(key, '.')+1:] == f.Name() {
			sameName = append(sameName, f.Key)
		}
	}
	if best == "" && len(sameName) == 1 {
		return sameName[0]
	}
	return best
}

// distance returns the Levenshtein distance of a and b in bytes.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost = 1 + min(diagonal, row[j], row[j+1])
			}
			diagonal, row[j+1] = row[j+1], cost
		}
	}
	return row[len(b)]
}
