package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// AllDCs is the data centre of a backup of the whole cluster, for people.
	AllDCs = "all"
	// TimeFormat is the time of a backup for people. It is exact enough for Choice.Before.
	TimeFormat = "2006-01-02T15:04:05.000Z07:00"
)

// ErrUnclear says that several backups could be the one that is meant.
var ErrUnclear = errors.New("the choice is unclear")

// Choice limits the backups among which Choose takes the last. Each field may be zero.
type Choice struct {
	Sequence uint64
	Lineage  string
	DC       string // the backups of that data centre alone, or AllDCs
	// Before leaves out the backups with a later time. The exact time of a backup chooses that one.
	Before time.Time
}

func (c Choice) matches(e Entry) bool {
	isUnknown := e.Lineage == "" // it could be the one that is meant
	switch {
	case c.Sequence != 0 && e.Sequence != c.Sequence, !c.Before.IsZero() && e.Time.After(c.Before):
		return false
	case isUnknown:
		return true
	}
	hasLineage := c.Lineage == "" || e.Lineage == c.Lineage
	hasDC := c.DC == "" || cmp.Or(e.DC, AllDCs) == c.DC
	return hasLineage && hasDC
}

func (c Choice) String() (text string) {
	if c.Sequence != 0 {
		text += fmt.Sprint(" with the sequence ", c.Sequence)
	}
	if c.Lineage != "" {
		text += " of lineage " + c.Lineage
	}
	if c.DC != "" {
		text += " of data centre " + c.DC
	}
	if !c.Before.IsZero() {
		text += " before " + c.Before.Format(time.RFC3339)
	}
	return text
}

// Choose returns the last backup of a choice. It never passes over a backup that it cannot read, and returns
// ErrUnclear rather than a guess.
func (r *Repository) Choose(ctx context.Context, which Choice) (Entry, *Backup, error) {
	c, err := r.catalog(ctx)
	if err != nil {
		return Entry{}, nil, err
	}
	matching := slices.DeleteFunc(slices.Clone(c.entries), func(e Entry) bool { return !which.matches(e) })
	if exact := slices.DeleteFunc(slices.Clone(matching), func(e Entry) bool { return !e.Time.Equal(which.Before.Truncate(time.Millisecond)) }); len(exact) > 0 {
		matching = exact
	}
	if len(matching) == 0 {
		return Entry{}, nil, fmt.Errorf("%w%v; see kvstore backup list", ErrNoBackup, which)
	}
	last := matching[len(matching)-1]
	b, err := r.Load(ctx, last)
	if err != nil {
		return last, nil, err
	}
	if rivals := c.rivals(matching); len(rivals) > 0 {
		return last, nil, unclear("several clusters have used the repository", append(rivals, last))
	}
	if latest := slices.MaxFunc(matching, func(a, b Entry) int { return a.Time.Compare(b.Time) }); !which.Before.IsZero() && latest.Time.After(last.Time) {
		return last, nil, unclear("a clock was wrong, because a later backup has an earlier time", []Entry{latest, last})
	}
	return last, b, nil
}

// rivals returns the newest entry of each lineage that the last one's has not replaced. A lineage replaces one that
// it was restored from, unless that has gone on making backups.
func (c *catalog) rivals(entries []Entry) []Entry {
	last, newest := entries[len(entries)-1], newestOfEach(entries)
	return slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool {
		if e.Lineage == "" || e.Lineage == last.Lineage || newest[e.Lineage].Name != e.Name {
			return true
		}
		until, descends := c.Follows[last.Lineage][e.Lineage]
		return descends && newestOfEach(c.entries)[e.Lineage].Sequence == until
	})
}

func unclear(why string, among []Entry) error {
	var lines strings.Builder
	for _, e := range among {
		flag := "--backup=" + strconv.FormatUint(e.Sequence, 10)
		if e.Sequence == 0 {
			flag = "--lineage=" + e.Lineage + " --before=" + e.Time.Format(TimeFormat)
		}
		fmt.Fprintf(&lines, "\n  %s takes the backup of %s, of lineage %s", flag, e.Time.Format(TimeFormat), e.Lineage)
	}
	return fmt.Errorf("%w: %s. See kvstore backup list, and add one of these:%s", ErrUnclear, why, &lines)
}
