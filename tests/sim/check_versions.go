package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvstore/cluster/vclock"
)

// made returns the versions that each operation made.
func (p versions) made() map[int][]vclock.Dot {
	by := make(map[int][]vclock.Dot)
	for d, w := range p {
		if w.Op >= 0 {
			by[w.Op] = append(by[w.Op], d)
		}
	}
	return by
}

// writes reports whether an acknowledged operation has written. SETNX and DEL may have no effect.
func (o *Op) writes() bool {
	switch o.Command {
	case "set", "setpx", "getset", "append", "incr", "vset", "vdel":
		return true
	case "setnx", "del":
		return parseInt(o.Reply) == 1
	}
	return false
}

// CheckAcknowledged checks that no acknowledged write is lost. Its version must still be held, or
// must have been replaced by a version whose node held it at that time. The same must be true of
// the replacing version.
func (r *Result) CheckAcknowledged(key string) error {
	final, err := r.object(r.Replicas[key][0], key)
	if err != nil {
		return err
	}
	made, by := r.Dots.made(), r.Dots.successors(key)
	for _, o := range r.ops(key) {
		if o.Outcome != Acknowledged || !o.writes() {
			continue
		}
		kept := func(d vclock.Dot) bool { return r.Dots.kept(d, final, by, r.Ended.UnixMilli()) }
		if !slices.ContainsFunc(made[o.ID], kept) {
			return fmt.Errorf("key %s: operation %d, %v %q, is lost; its versions are %v, and %s is held", key, o.ID, o.Command, brief(o.Value),
				made[o.ID], describe(r.Disks[r.Replicas[key][0]][key]))
		}
	}
	return nil
}

// CheckResurrected checks that no version reappears after an acknowledged operation has replaced or
// deleted it.
func (r *Result) CheckResurrected(key string) error {
	final, err := r.object(r.Replicas[key][0], key)
	if err != nil {
		return err
	}
	for d, w := range r.Dots {
		if w.Key != key || w.Op < 0 || !r.Stored[d] || r.History[w.Op].Outcome != Acknowledged {
			continue // the write of a version that was never stored ran again elsewhere
		}
		for i := range final.Siblings {
			if s := &final.Siblings[i]; r.Dots.replaces(d, s.Dot) && !r.Dots.mayBeOverruled(d) && !r.Dots.wasBarred(d) {
				return fmt.Errorf("key %s: %v %q has returned after operation %d (%v) replaced it", key, s.Dot, brief(payload(s)), w.Op, w.Kind)
			}
		}
	}
	return nil
}

// CheckWritten checks that every value read was written to the key before, by an operation that was
// not refused. Every number read must be reachable by increments.
func (r *Result) CheckWritten(key string) error {
	writes := make(map[string]*Op)
	var increments, appends int64
	for _, o := range r.ops(key) {
		switch {
		case o.Outcome == Refused:
		case o.Command == "incr":
			increments++
		case o.Command == "append":
			appends++
		case o.Value != "":
			writes[o.Value] = o
		}
	}
	if appends > 0 {
		return nil // reads return combined values; see CheckAtomic
	}
	for _, read := range r.ops(key) {
		if !read.reads() || read.Outcome != Acknowledged || read.Reply.Nil {
			continue
		}
		values := read.Reply.Values
		if read.Command == "get" {
			values = []string{read.Reply.Text}
		}
		for _, v := range values {
			if n, err := strconv.ParseInt(v, 10, 64); err == nil && n > 0 && n <= increments {
				continue
			}
			if w := writes[v]; w == nil || w.Call > read.Return {
				return fmt.Errorf("operation %d read %q, which was never written to %s", read.ID, brief(v), key)
			}
		}
	}
	return nil
}

// CheckForgotten checks reads after a time at which no disk held any record of the key. They must
// not return a value written before that time. An old image of a disk that is put back may hold
// such a value.
func (r *Result) CheckForgotten(key string) error {
	writes := make(map[string]*Op)
	for _, o := range r.ops(key) {
		if o.Value != "" {
			writes[o.Value] = o
		}
	}
	for _, read := range r.ops(key) {
		since, _ := slices.BinarySearch(r.Forgotten[key], read.Call)
		if since == 0 || !read.reads() || read.Outcome != Acknowledged {
			continue
		}
		for _, v := range append(read.Reply.Values, read.Reply.Text) {
			if w := writes[v]; w != nil && w.Return <= r.Forgotten[key][since-1] {
				return fmt.Errorf("operation %d read %q, after no disk held any record of the key", read.ID, brief(v))
			}
		}
	}
	return nil
}

// CheckExpired checks that no read returns a value whose deadline passed before the read began.
func (r *Result) CheckExpired(key string) error {
	deadlines, slack := make(map[string]int64), 2*r.Config.Skew
	for _, w := range r.Dots {
		if w.Key == key && w.Kind == vclock.String {
			before, known := deadlines[w.Payload]
			if w.Deadline == 0 {
				deadlines[w.Payload] = 0
			} else if !known || before != 0 && w.Deadline > before {
				deadlines[w.Payload] = w.Deadline
			}
		}
	}
	if r.Config.Centres > 1 {
		r.Dots.prolong(key, deadlines)
	}
	for _, read := range r.ops(key) {
		if read.Command != "get" || read.Outcome != Acknowledged || read.Reply.Nil {
			continue
		}
		began := r.Began.Add(read.At - slack - r.behindDuring(read))
		if vclock.Expired(deadlines[read.Reply.Text], began.UnixMilli()) {
			return fmt.Errorf("operation %d read %q %v after its deadline", read.ID, brief(read.Reply.Text),
				began.Sub(time.UnixMilli(deadlines[read.Reply.Text])))
		}
	}
	return nil
}

// prolong gives each string of a key the deadlines of those that are concurrent with it, if they are longer.
func (p versions) prolong(key string, deadlines map[string]int64) {
	var timed []vclock.Dot
	for d, w := range p {
		isTimed := w.Kind == vclock.String && w.Deadline != 0
		if w.Key == key && isTimed && !w.Strict {
			timed = append(timed, d)
		}
	}
	for _, d := range timed {
		for _, e := range timed {
			value := p[d].Payload
			isLonger := deadlines[value] != 0 && p[e].Deadline > deadlines[value]
			if isLonger && !p.replaces(d, e) && !p.replaces(e, d) {
				deadlines[value] = p[e].Deadline
			}
		}
	}
}

// CheckContexts checks that a write with a context replaces only versions that its client had seen.
// All other siblings must remain.
func (r *Result) CheckContexts(key string) error {
	replaced := r.Dots.successors(key)
	for d, w := range r.Dots {
		if w.Key != key || w.Op < 0 || r.History[w.Op].Command != "vset" && r.History[w.Op].Command != "vdel" {
			continue
		}
		o := r.History[w.Op]
		for _, over := range w.Over {
			was := r.Dots[over]
			others := slices.ContainsFunc(replaced[over], func(by vclock.Dot) bool { return by != d })
			if was.Kind == vclock.String && !slices.Contains(o.Saw, was.Payload) && was.Op != w.Op && !others {
				return fmt.Errorf("key %s: operation %d replaced %q, which its client had not seen", key, o.ID, brief(was.Payload))
			}
		}
	}
	return nil
}
