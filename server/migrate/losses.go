package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvstore/server/rdb"
)

var errFarDeadline = errors.New("hashes with a field that expires after the year 4199, which then expires in that year")

// lossOf returns what kvstore cannot keep of an element, or nil.
func lossOf(e rdb.Element) error {
	if e.Deadline > lastFieldDeadline {
		return errFarDeadline
	}
	return e.Loss
}

// losses holds the keys whose values kvstore does not keep exactly, or may not, each with the reason.
type losses map[key]error

func (l losses) set(k key, why error) {
	if delete(l, k); why != nil {
		l[k] = why
	}
}

// follow applies a command of a log that cannot be compared with its source.
func (l losses) follow(c command) {
	why := c.unproven()
	if len(l) > 0 {
		why = cmp.Or(leftOut(l).follow(c), why)
	}
	if why != nil {
		for _, k := range c.keys {
			l[k] = why
		}
	}
}

// findings name each key that a server has changed, and examples of those that it may have.
func (l losses) findings(server string) (f findings) {
	changed, unproven := map[string][]string{}, refusals{}
	for _, k := range slices.SortedFunc(maps.Keys(l), compareKeys) {
		if _, is := errors.AsType[unprovenWrite](l[k]); is {
			unproven.add(l[k], k)
		} else {
			changed[l[k].Error()] = append(changed[l[k].Error()], k.String())
		}
	}
	var list strings.Builder
	for _, why := range slices.Sorted(maps.Keys(changed)) {
		fmt.Fprintf(&list, "  %s (%d):\n    %s\n", why, len(changed[why]), strings.Join(changed[why], "\n    "))
	}
	if len(changed) > 0 {
		f.addGap(gapValues, "%s cannot keep these values exactly:\n%s", server, &list)
	}
	if len(unproven) > 0 {
		f.warn("these writes can have another result in kvstore, and a log has nothing to compare it with; "+
			"an RDB file has the values themselves:\n%s", unproven)
	}
	return f
}

func compareKeys(a, b key) int { return cmp.Or(strings.Compare(a.name, b.name), a.db-b.db) }
