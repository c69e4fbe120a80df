package collection

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"kvstore/cluster/vclock"
)

type modelField struct {
	value    int
	deadline int64
}

// checkFields compares all ways to read a hash with its fields.
func checkFields(t *testing.T, c *Copy, r *rand.Rand, fields map[string]modelField) {
	t.Helper()
	got, next := map[string]modelField{}, int64(0)
	var names, scanned []string
	for e := range c.Range(0, c.Len(), false) {
		value, _ := strconv.Atoi(string(e.Value))
		got[string(e.Name)], names = modelField{value, e.Deadline}, append(names, string(e.Name))
		next = vclock.Earlier(next, e.Deadline)
	}
	if !maps.Equal(got, fields) || c.Len() != len(fields) || c.NextDeadline() != next {
		t.Fatalf("%d fields, the next ends at %d:\n got %v\nwant %v", c.Len(), c.NextDeadline(), got, fields)
	}
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		cursor = c.Scan(cursor, 7, func(e Element) { scanned = append(scanned, string(e.Name)) })
	}
	if !slices.Equal(slices.Sorted(slices.Values(scanned)), slices.Sorted(maps.Keys(fields))) {
		t.Fatalf("a scan returns %q", scanned)
	}
	if len(names) <= orderedFields { // Range has another order than At
		return
	}
	from := r.IntN(len(names))
	var back []string
	for e := range c.Range(from, 9, true) {
		back = slices.Insert(back, 0, string(e.Name))
	}
	if !slices.Equal(back, names[from:min(from+9, len(names))]) || string(c.At(from).Name) != names[from] {
		t.Fatalf("from %d: %q and %q, want %q", from, back, c.At(from).Name, names[from:])
	}
}

func TestDeadlinesAgainstModel(t *testing.T) {
	for seed, size := range []int{5, 40, 600, 600} {
		r, s, fields := rand.New(rand.NewPCG(uint64(seed), 0)), newStored(t), map[string]modelField{}
		s.alone = seed == 3
		for step, now := 0, int64(1); step < 500; step++ {
			if now += r.Int64N(3); step%100 == 99 {
				now += 150
			}
			maps.DeleteFunc(fields, func(_ string, f modelField) bool { return vclock.Expired(f.deadline, now) })
			s.run(vclock.TypeHash, func(c *Copy) {
				if c.SetTime(now); step%5 == 4 {
					checkFields(t, c, r, fields)
				}
				for range 1 + r.IntN(8) {
					changeField(t, c, r, fields, fmt.Sprint("field", r.IntN(size)), (now+1+r.Int64N(300))*min(r.Int64N(4), 1))
				}
				c.RemoveExpired()
			})
			if step%10 == 0 && s.head != nil {
				s.check()
			}
		}
	}
}

func changeField(t *testing.T, c *Copy, r *rand.Rand, fields map[string]modelField, name string, deadline int64) {
	f, exists := fields[name]
	if at, ok := c.Deadline([]byte(name)); ok != exists || at != f.deadline {
		t.Fatalf("%s ends at %d, %v; want %+v", name, at, ok, f)
	}
	switch r.IntN(6) {
	case 0:
		if delete(fields, name); c.Remove([]byte(name)) != exists {
			t.Fatalf("the removal of %s", name)
		}
	case 1:
		c.Add([]byte(name), 3)
		fields[name] = modelField{f.value + 3, f.deadline}
	case 2:
		if exists {
			c.SetDeadline([]byte(name), deadline)
			fields[name] = modelField{f.value, deadline}
		}
	default:
		if fields[name] = (modelField{7, deadline}); c.PutUntil([]byte(name), []byte("7"), deadline) == exists {
			t.Fatalf("%s counts as new: %v", name, exists)
		}
	}
}

func TestDeadlinesSurviveLostPages(t *testing.T) {
	for lost := range uint64(40) {
		s := newStored(t)
		s.run(vclock.TypeHash, func(c *Copy) {
			for i := range 300 {
				c.PutUntil(fmt.Append(nil, "field", i), nil, int64(i%3*i))
			}
		})
		delete(s.pages, [2]uint64{TreeOf(s.head), 1 + lost})
		s.open().Salvage(func(error) bool { return true })
		s.save()
		s.run(vclock.TypeHash, func(c *Copy) {
			var want vclock.Deadlines
			left := 0
			for e := range c.Range(0, c.Len(), false) {
				if want.Add(e.Deadline); !vclock.Expired(e.Deadline, 250) {
					left++
				}
			}
			if c.SetTime(250); c.Len() != left || s.o.Collection.Summary.Deadlines != want {
				t.Errorf("without page %d: %d fields and %+v, want %d and %+v", 1+lost, c.Len(), s.o.Collection.Summary.Deadlines, left, want)
			}
		})
	}
}
