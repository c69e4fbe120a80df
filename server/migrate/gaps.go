package migrate

import (
	"fmt"
	"slices"
	"strings"
)

// gap is a way in which the destination would treat the application or its data differently than the origin. A verdict
// refuses until the operator has closed the gap, or has named it with --accept.
type gap struct {
	name string // one of the constants below, or that of gapOfUser
	text string // says what differs, and how to change that
}

// The names of gaps.
const (
	gapDisabled  = "disabled-commands"
	gapEvents    = "events"
	gapEviction  = "eviction"
	gapSiblings  = "siblings"
	gapSloppy    = "sloppy"
	gapTLS       = "tls"
	gapUnchecked = "unchecked-commands"
	gapUsers     = "users"
	gapValues    = "values"
)

func gapOfUser(name string) string { return "user:" + name }

// findings are the result of a comparison of both sides.
type findings struct {
	gaps     []gap
	warnings []string // advice, which refuses nothing
}

func (f *findings) addGap(name, format string, args ...any) {
	if g := (gap{name, strings.TrimSpace(fmt.Sprintf(format, args...))}); !slices.Contains(f.gaps, g) {
		f.gaps = append(f.gaps, g)
	}
}

func (f *findings) warn(format string, args ...any) {
	if w := strings.TrimSpace(fmt.Sprintf(format, args...)); !slices.Contains(f.warnings, w) {
		f.warnings = append(f.warnings, w)
	}
}

// add appends the other findings that are new.
func (f *findings) add(other findings) {
	for _, g := range other.gaps {
		f.addGap(g.name, "%s", g.text)
	}
	for _, w := range other.warnings {
		f.warn("%s", w)
	}
}

func (f findings) has(name string) bool {
	return slices.ContainsFunc(f.gaps, func(g gap) bool { return g.name == name })
}

// lines returns each gap and each warning as a warning.
func (f findings) lines() (lines []string) {
	for _, g := range f.gaps {
		lines = append(lines, "warning: "+g.text+"\n")
	}
	for _, w := range f.warnings {
		lines = append(lines, "warning: "+w+"\n")
	}
	return lines
}

func (f findings) String() string { return strings.Join(f.lines(), "") }

// judge returns an error with the gaps that are not accepted, and the rest of the findings as text.
func (f findings) judge(accepted []string) (text string, err error) {
	rest := findings{warnings: f.warnings}
	var names, lines []string
	for _, g := range f.gaps {
		if slices.Contains(accepted, g.name) {
			rest.gaps = append(rest.gaps, g)
			continue
		}
		lines = append(lines, "- "+g.text)
		if !slices.Contains(names, g.name) {
			names = append(names, g.name)
		}
	}
	if len(names) > 0 {
		err = fatal{fmt.Errorf("these differences remain:\n%s\nremove them, or if the application can live with them, add --accept '%s'",
			strings.Join(lines, "\n"), strings.Join(names, ","))}
	}
	return rest.String(), err
}
