package moving

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"kvstore/moving/client"
)

// postponement is added to deadlines during a replay, about 35,000 years. Otherwise a key would expire
// before the command that extends it. No real deadline lies that far ahead, so the last pass finds
// the postponed ones.
const postponement = 1 << 50

func postponed(deadline int64) int64 {
	if deadline > 0 && deadline < postponement {
		return deadline + postponement
	}
	return deadline
}

// leftOut holds the keys that the target lacks at a point of a log, each with the reason.
type leftOut map[key]error

// filter returns the commands of a unit that the target gets. The keys that another command writes are
// deleted, and left out until a command replaces them.
func (left leftOut) filter(unit []command) []command {
	kept := unit[:0]
	for _, c := range unit {
		why := c.refused
		if len(left) > 0 {
			why = cmp.Or(why, left.follow(c))
		}
		if why == nil {
			kept = append(kept, c)
			continue
		}
		removal := command{name: "del", args: [][]byte{[]byte("DEL")}}
		for _, k := range c.keys {
			if c.reach == replaces && k.db >= databases && (c.name == "del" || c.name == "unlink") {
				continue
			}
			if left[k] == nil && k.db < databases && len(k.name) <= maxKey {
				removal.db, removal.args = k.db, append(removal.args, []byte(k.name))
			}
			left[k] = cmp.Or(left[k], why)
		}
		if len(removal.args) > 1 {
			kept = append(kept, removal)
		}
	}
	return kept
}

// follow applies a command to the set, and returns why its result is unknown, or nil.
func (left leftOut) follow(c command) error {
	switch c.reach {
	case replaces:
		for _, k := range c.keys {
			delete(left, k)
		}
	case flushes:
		maps.DeleteFunc(left, func(k key, _ error) bool { return c.name == "flushall" || c.name == "flushdb" && k.db == c.db })
	}
	for _, k := range slices.Concat(c.keys, c.reads) {
		if why := left[k]; why != nil {
			return why
		}
	}
	return nil
}

// replay loads the base and runs the commands. After a passing error it begins again.
func (in *input) replay(s *session, empty bool, out Output) error {
	const attempts = 10
	if !empty && in.flushes {
		return errors.New("the file flushes or swaps databases, so it needs a target without keys")
	}
	var postponesFields atomic.Bool
	postpones := in.expiring > 0
	for attempt := 1; ; attempt++ {
		err := in.clear(s, empty, attempt)
		if err == nil && in.base != nil {
			bar := out.bar("writing", in.total)
			err = bar.end(s.load(*in.base, in.libraries, func(b batch) {
				for i := range b.values {
					b.values[i].deadline = postponed(b.values[i].deadline)
					if b.values[i].postponeFields() {
						postponesFields.Store(true)
					}
				}
				bar.add(len(b.values))
			}))
		}
		if err == nil {
			bar := out.bar("replaying", in.size)
			err = bar.end(in.runCommands(s, bar, &postpones, &postponesFields))
		}
		switch {
		case err == nil && (postpones || postponesFields.Load()):
			return s.restoreDeadlines(postponesFields.Load())
		case err == nil || !passes(err) || attempt == attempts:
			return err
		}
		fmt.Fprintf(out.Progress, "beginning again, because a command cannot be repeated alone: %v\n", err)
		if err := s.awaitOutcome(err); err != nil {
			return err
		}
	}
}

// clear removes the keys that the commands write.
func (in *input) clear(s *session, empty bool, attempt int) error {
	if empty && attempt == 1 {
		return nil
	}
	if empty {
		_, err := s.do("FLUSHALL")
		return err
	}
	var b batch
	err := in.eachUnit(nil, func(unit []command) error {
		for _, c := range unit {
			for _, k := range c.keys {
				if len(b.values) == batchKeys || k.db != b.db {
					if err := s.put(b.db, b.values); err != nil {
						return err
					}
					b = batch{db: k.db}
				}
				if k.db < databases && len(k.name) <= maxKey {
					b.values = append(b.values, value{name: []byte(k.name)})
				}
			}
		}
		return nil
	})
	return cmp.Or(err, s.put(b.db, b.values))
}

func (in *input) runCommands(s *session, bar *bar, postpones *bool, postponesFields *atomic.Bool) error {
	left, r := maps.Clone(in.leftFirst), &requests{db: -1}
	flush := func() (failed error) {
		defer r.reset()
		err := s.once(func(c *client.Conn) error {
			return r.send(c, func(unit []command, err error) {
				if failed == nil && (unit[0].reach != functions || passes(err) || unit[0].option(1, "delete") != 1) {
					failed = fmt.Errorf("%s %v: %w", unit[0].name, unit[0].keys[:min(1, len(unit[0].keys))], err)
				}
			})
		})
		return cmp.Or(failed, err)
	}
	err := in.eachUnit(bar, func(unit []command) error {
		unit = left.filter(unit)
		for i, c := range unit {
			if c.deadline > 0 {
				deadline, _ := strconv.ParseInt(string(c.args[c.deadline]), 10, 64)
				c.args[c.deadline] = strconv.AppendInt(nil, postponed(max(deadline, 1)), 10)
				*postpones = true
			}
			if c.postponeFields() {
				postponesFields.Store(true)
			}
			r.add(unit[i : i+1]) // no client sees the target yet, so transactions need not stay whole
		}
		if r.isFull() {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}

// restoreDeadlines subtracts the postponement from the deadlines of keys, and maybe of fields.
func (s *session) restoreDeadlines(ofFields bool) (err error) {
	for db := 0; db < databases && err == nil; db++ {
		err = s.eachPage(db, func(c *client.Conn, keys [][]byte) error {
			var reads, writes client.Commands
			for _, k := range keys {
				reads.Begin("PEXPIRETIME", 1).Arg(k)
			}
			replies, err := c.All(&reads)
			for i, r := range replies {
				if err = cmp.Or(err, r.Err()); r.Int > postponement && r.Int < 2*postponement {
					writes.Begin("PEXPIREAT", 2).Arg(keys[i]).Int(r.Int - postponement)
				}
			}
			if err == nil && ofFields {
				err = restoreFields(c, keys)
			}
			if err != nil {
				return err
			}
			return run(c, &writes)
		})
	}
	return err
}
