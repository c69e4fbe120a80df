package main

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"kvstore/tests/lab"
)

// comparison compares the replies of kvstore with those of Redis.
type comparison struct {
	listingsDiffer bool // see listingsSeeWrites
	meetsFault     bool // see messagesGetLost
}

// ofStep reports whether the replies to a step agree.
func (c comparison) ofStep(st step, got, want lab.Reply) bool {
	if !spellings[st.spelling].several {
		return c.ofCall(st.calls[0], got, want)
	}
	if len(got.Items) != len(st.calls) || len(want.Items) != len(st.calls) {
		return equal(got, want, 0)
	}
	for i, args := range st.calls {
		if !c.ofCall(args, got.Items[i], want.Items[i]) {
			return false
		}
	}
	return true
}

func (c comparison) ofCall(args []string, got, want lab.Reply) bool {
	name, tolerance := args[0], 0.0
	switch {
	case got.Error || want.Error:
	case name == "PUBLISH": // the judge has no subscriber
		return got.Kind == ':' && (got.Text == "1" || c.meetsFault && got.Text == "0")
	case name == "DBSIZE", c.listingsDiffer && (name == "KEYS" || name == "SCAN"):
		return true // see listingsSeeWrites; checkCount has the last DBSIZE
	case strings.HasSuffix(name, "SCAN") && len(got.Items) == 2 && len(want.Items) == 2 && got.Items[0].Text != "0":
		return isSubset(got.Items[1].Items, want.Items[1].Items) // COUNT is a hint, so a page may end early
	case strings.HasSuffix(name, "PTTL"), strings.HasSuffix(name, "PEXPIRETIME"):
		tolerance = 1000 * deadlineStep / 4
	case strings.HasSuffix(name, "TTL"), strings.HasSuffix(name, "EXPIRETIME"):
		tolerance = deadlineStep / 4
	case strings.HasPrefix(name, "GEO"):
		tolerance = 1e-9 // see olderVersion
	}
	return equal(canonical(args, got), canonical(args, want), tolerance)
}

// equal compares replies. Positive numbers may differ by a tolerance. Errors need only the same code; see
// olderVersion.
func equal(a, b lab.Reply, tolerance float64) bool {
	switch {
	case a.Nil || b.Nil:
		return a.Nil == b.Nil
	case a.Error && b.Error:
		code, _, _ := strings.Cut(a.Text, " ")
		return b.Is(code)
	case a.Kind != b.Kind:
		return false
	case a.Text != b.Text:
		x, errA := strconv.ParseFloat(a.Text, 64)
		y, errB := strconv.ParseFloat(b.Text, 64)
		return errA == nil && errB == nil && (min(x, y) > 0 && math.Abs(x-y) < tolerance || isZero(a.Text) && isZero(b.Text))
	}
	return slices.EqualFunc(a.Items, b.Items, func(a, b lab.Reply) bool { return equal(a, b, tolerance) })
}

func isSubset(some, all []lab.Reply) bool {
	known := map[string]bool{}
	for _, r := range all {
		known[r.Text] = true
	}
	return !slices.ContainsFunc(some, func(r lab.Reply) bool { return !known[r.Text] })
}

// brief returns the beginning of a reply, for people.
func brief(r lab.Reply) lab.Reply {
	const text, items = 200, 50
	if len(r.Text) > text {
		r.Text = strconv.Itoa(len(r.Text)) + " bytes: " + r.Text[:text/4]
	}
	r.Items = slices.Clone(r.Items[:min(len(r.Items), items)])
	for i, item := range r.Items {
		r.Items[i] = brief(item)
	}
	return r
}

// isZero ignores the sign of a score, which Redis keeps only in large sorted sets.
func isZero(text string) bool { return text == "0" || text == "-0" }

// canonical returns a reply without what Redis leaves undefined, or what is excused.
func canonical(args []string, r lab.Reply) lab.Reply {
	if len(r.Items) == 0 {
		return r
	}
	switch name := args[0]; {
	case slices.Contains([]string{"HKEYS", "HVALS", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP", "SRANDMEMBER", "KEYS"}, name):
		return sorted(r, 1) // see anyOrder
	case name == "HGETALL":
		return sorted(r, 2)
	case strings.Contains(name, "RAND"):
		return sorted(r, len(args)-2)
	case strings.HasSuffix(name, "SCAN"):
		if name == "ZSCAN" || name == "HSCAN" && !slices.Contains(args, "NOVALUES") {
			return lab.Reply{Items: []lab.Reply{r.Items[0], sorted(r.Items[1], 2)}}
		}
		return lab.Reply{Items: []lab.Reply{r.Items[0], sorted(r.Items[1], 1)}}
	case strings.HasPrefix(name, "GEORADIUS"), name == "GEOSEARCH":
		if !slices.Contains(args, "ASC") && !slices.Contains(args, "DESC") {
			return sorted(r, 1)
		}
	case name == "XINFO":
		return withoutFigures(r)
	case name == "XPENDING", name == "XREADGROUP":
		return withoutIdleTimes(r)
	}
	return r
}

// sorted sorts the items of a reply in groups of n.
func sorted(r lab.Reply, n int) lab.Reply {
	first := func(r lab.Reply) string {
		if len(r.Items) > 0 {
			return r.Items[0].Text
		}
		return r.Text
	}
	groups := slices.SortedFunc(slices.Chunk(r.Items, n), func(a, b []lab.Reply) int { return strings.Compare(first(a[0]), first(b[0])) })
	r.Items = slices.Concat(groups...)
	return r
}

// comparedFigures are the fields of XINFO that depend neither on time nor on the version; see streamFigures.
var comparedFigures = strings.Fields(`name length last-generated-id max-deleted-entry-id entries-added recorded-first-entry-id groups
	first-entry last-entry entries consumers pending pel-count last-delivered-id`)

func withoutFigures(r lab.Reply) lab.Reply {
	var kept []lab.Reply
	if len(r.Items) == 0 || !slices.Contains(comparedFigures, r.Items[0].Text) {
		for _, item := range withoutIdleTimes(r).Items {
			kept = append(kept, withoutFigures(item))
		}
	} else {
		for pair := range slices.Chunk(r.Items, 2) {
			if slices.Contains(comparedFigures, pair[0].Text) {
				kept = append(kept, pair[0], withoutFigures(pair[1]))
			}
		}
	}
	r.Items = kept
	return r
}

// withoutIdleTimes drops the time of each pending entry, which precedes its number of deliveries.
func withoutIdleTimes(r lab.Reply) lab.Reply {
	r.Items = slices.Clone(r.Items)
	if n := len(r.Items); n >= 3 && r.Items[n-2].Kind == ':' && r.Items[n-1].Kind == ':' {
		r.Items[n-2].Text = "0"
	}
	for i, item := range r.Items {
		r.Items[i] = withoutIdleTimes(item)
	}
	return r
}
