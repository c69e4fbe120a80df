package main

import (
	"errors"
	"slices"
	"time"
)

// simpler returns the stories that are one step simpler than s, the boldest first.
func (s story) simpler() (all []story) {
	change := func(edit func(c *story)) {
		c := story{s.setup, s.cluster, slices.Clone(s.keys), slices.Clone(s.steps)}
		if edit(&c); len(c.steps) > 0 && c.String() != s.String() {
			all = append(all, c)
		}
	}
	for client := 1; client <= maxClients; client++ {
		change(func(c *story) {
			c.steps = slices.DeleteFunc(c.steps, func(st step) bool { return st.client == client })
		})
	}
	for n := len(s.steps) / 2; n > 2; n /= 2 {
		for i := 0; i+n <= len(s.steps); i += n {
			change(func(c *story) { c.steps = slices.Delete(c.steps, i, i+n) })
		}
	}
	for i := range s.steps {
		change(func(c *story) { c.steps = slices.Delete(c.steps, i, i+1) })
	}
	for i := range s.keys {
		change(func(c *story) { c.keys = slices.Delete(c.keys, i, i+1) })
		change(func(c *story) { c.keys[i].state = present })
		change(func(c *story) { c.keys[i].size = small })
	}
	for i, st := range s.steps {
		change(func(c *story) { c.steps[i].follows = false })
		change(func(c *story) { c.steps[i].givesUp = false })
		if len(st.calls) == 1 {
			change(func(c *story) { c.steps[i].spelling = plain })
			continue
		}
		for j := range st.calls {
			change(func(c *story) { c.steps[i].calls = slices.Delete(slices.Clone(st.calls), j, j+1) })
		}
	}
	return all
}

// shrink returns the simplest difference of the same kind that it finds within a time.
// try runs stories up to the first difference.
// A race does not show in each run, so shrink gives up only after some rounds and some time without one.
func shrink(d *difference, within, patience time.Duration, try func([]story) error) *difference {
	const rounds = 3
	began, found := time.Now(), time.Now()
	for failed := 0; (failed < rounds || time.Since(found) < patience) && time.Since(began) < within; failed++ {
		for some := range slices.Chunk(d.simpler(), batch) {
			if time.Since(began) > within {
				break
			}
			if simpler, ok := errors.AsType[*difference](try(some)); ok && len(simpler.steps) > 0 && simpler.kind() == d.kind() {
				d, failed, found = simpler, -1, time.Now()
				break
			}
		}
	}
	return d
}
