package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvstore/resp/client"
)

// leftOut holds the keys that the target lacks at a point of a log, each with the reason.
type leftOut map[key]error

// filter returns the commands of a unit that the target gets. The keys that another command writes are
// deleted, and left out until a command replaces them.
func (left leftOut) filter(unit []command, l limits) []command {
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
			if c.reach == replaces && !l.hasDatabase(k.db) && (c.name == "del" || c.name == "unlink") {
				continue
			}
			if left[k] == nil && l.hasDatabase(k.db) && len(k.name) <= maxKey {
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
	allowed := 2*time.Minute + time.Duration(in.size>>20)*time.Second
	for attempt := 1; ; attempt++ {
		if err := in.clear(s, empty, attempt); err != nil {
			return err
		}
		p, err := in.postpone(s, allowed)
		if err != nil {
			return err
		}
		err = in.attempt(s, p, out)
		if failed := s.endAttempt(p, err); failed != nil || !passes(err) || attempt == attempts {
			return errors.Join(err, failed)
		}
		if p.isOverdue() {
			allowed *= 4
		}
		fmt.Fprintf(out.Progress, "beginning again, because a command cannot be repeated alone: %v\n", err)
	}
}

func (in *input) attempt(s *session, p *postponement, out Output) error {
	if in.base != nil {
		bar := out.bar("writing", in.total)
		if err := bar.end(s.load(*in.base, 1, in.libraries, func(b batch) {
			for i := range b.values {
				b.values[i].mapDeadlines(p.of(b.values[i].name))
			}
			bar.add(len(b.values))
		})); err != nil {
			return err
		}
	}
	bar := out.bar("replaying", in.size)
	return bar.end(in.runCommands(s, bar, p))
}

// endAttempt restores the deadlines, whatever the outcome of the attempt is, and also after an interruption.
func (s *session) endAttempt(p *postponement, outcome error) error {
	last := s.target.session(context.WithoutCancel(s.ctx))
	defer last.close()
	if passes(outcome) {
		_ = last.awaitOutcome(outcome) // its context does not end
	}
	return p.restore(last)
}

// clear removes the keys that the commands write.
func (in *input) clear(s *session, empty bool, attempt int) error {
	if empty && attempt == 1 {
		return nil
	}
	if empty {
		return s.flush()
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
				if s.hasDatabase(k.db) && len(k.name) <= maxKey {
					b.values = append(b.values, value{name: []byte(k.name)})
				}
			}
		}
		return nil
	})
	return cmp.Or(err, s.put(b.db, b.values))
}

// concernsOneWrite reports whether the target can take other writes after an error, unlike with a full disk.
func concernsOneWrite(err error) bool {
	reply, _ := errors.AsType[client.Error](err)
	return slices.Contains([]string{"ERR", "WRONGTYPE", "NOGROUP", "BUSYGROUP", "NOPERM", "NOSCRIPT"}, reply.Code())
}

// runCommands goes on after a write that the target refuses, so that its error can list them all.
func (in *input) runCommands(s *session, bar *bar, p *postponement) error {
	left, r, refused := maps.Clone(in.leftFirst), &requests{db: -1}, refusals{}
	flush := func() (failed error) {
		defer r.reset()
		err := s.once(func(c *client.Conn) error {
			return r.send(c, func(unit []command, err error) {
				switch c := unit[0]; {
				case failed != nil:
				case !concernsOneWrite(err):
					failed = fmt.Errorf("%s %s: %w", c.name, c.subject(), err)
				case c.reach != functions || c.option(1, "delete") != 1:
					refused.addUnit(unit, err)
				}
			})
		})
		if p.isOverdue() {
			return cmp.Or(failed, err, errOverdue)
		}
		return cmp.Or(failed, err)
	}
	err := in.eachUnit(bar, func(unit []command) error {
		unit = left.filter(unit, in.takes.limits)
		// An interruption comes between two batches, and should not part a key from its deadline.
		if r.isFull() && !r.isContinuedBy(unit) {
			if err := flush(); err != nil {
				return err
			}
		}
		for i := range unit {
			if unit[i].reach == functions && in.takes.selection.isOne { // see takeLibraries
				continue
			}
			p.apply(&unit[i])
			r.add(unit[i : i+1]) // no client sees the target yet, so transactions need not stay whole
		}
		return nil
	})
	if err == nil {
		err = flush()
	}
	if len(refused) > 0 {
		err = errors.Join(err, fmt.Errorf("kvstore has refused these writes:\n%s", strings.TrimSuffix(refused.String(), "\n")))
	}
	return err
}

// isContinuedBy reports whether a unit may set the deadline for the last command.
func (r *requests) isContinuedBy(unit []command) bool {
	return len(unit) == 1 && unit[0].reach == expires && r.sent[len(r.sent)-1].reach != expires
}
