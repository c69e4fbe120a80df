package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
)

// event is a line of go test -json. Test is empty in the events of a package or of a build.
type event struct{ Action, Package, Test, Output string }

// report prints the events of go test, and notes which tests have run.
type report struct {
	out       io.Writer
	isVerbose bool
	held      map[string][]event // by package: the output of tests that have not passed so far
	passed    map[test]bool
	skipped   map[test]bool // as a whole, or in a subtest
}

func newReport(out io.Writer, isVerbose bool) *report {
	return &report{out, isVerbose, map[string][]event{}, map[test]bool{}, map[test]bool{}}
}

func (r *report) read(from io.Reader) error {
	for events := json.NewDecoder(from); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			return fmt.Errorf("read the output of go test: %w", err)
		}
		r.print(e)
		switch e.Action {
		case "pass":
			r.passed[test{e.Package, e.Test}] = true
		case "skip":
			name, _, _ := strings.Cut(e.Test, "/")
			r.skipped[test{e.Package, name}] = true
		}
	}
	return nil
}

// print holds the output of a package until its end, so that packages do not mix.
func (r *report) print(e event) {
	hasEnded := e.Action == "pass" || e.Action == "skip" || e.Action == "fail"
	switch {
	case r.isVerbose, e.Action == "build-output":
		fmt.Fprint(r.out, e.Output)
	case e.Output == "PASS\n", strings.HasPrefix(e.Output, "=== "):
	case !hasEnded:
		r.held[e.Package] = append(r.held[e.Package], e)
	case e.Test == "":
		for _, held := range r.held[e.Package] {
			fmt.Fprint(r.out, held.Output)
		}
		delete(r.held, e.Package)
	case e.Action != "fail":
		r.held[e.Package] = slices.DeleteFunc(r.held[e.Package], func(held event) bool { return held.Test == e.Test })
	}
}

func (r *report) checkAllRan(expected []test) error {
	missing := 0
	for _, t := range expected {
		if !r.passed[t] || r.skipped[t] {
			fmt.Fprintf(r.out, "--- FAIL: %s of %s did not run, or only in part\n", t.name, t.pkg)
			missing++
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of %d tests did not run", missing, len(expected))
	}
	fmt.Fprintf(r.out, "== all %d tests passed\n", len(expected))
	return nil
}
