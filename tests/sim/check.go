package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"kvstore/cluster/vclock"
)

// Check selects the guarantee that the operations of a key are checked for. For every key,
// acknowledged writes must survive, refused writes must not be stored, and all replicas must be
// equal.
type Check uint8

const (
	// Kept: no further guarantee.
	Kept Check = iota
	// Linear: GET, SET and DEL are linearizable.
	Linear
	// Fresh: no GET returns a value that was certainly overwritten.
	Fresh
	// FreshNearby: no GET returns a value that was certainly overwritten in its own data centre.
	FreshNearby
	// Atomic: all commands are linearizable. With faults, this requires strict mode.
	Atomic
	// Counted: the only write is INCR, and every acknowledged increment counts.
	Counted
	// Cached: as Fresh, but the key may be evicted. No GET returns an evicted value.
	Cached
	// Filtered: the key is a Bloom filter, which denies no acknowledged item.
	Filtered
)

// Verify runs all checks and returns the violations.
func (r *Result) Verify() []Violation {
	all := slices.Clone(r.Failures)
	note := func(invariant string, err error) {
		if err != nil {
			all = append(all, Violation{invariant, err.Error()})
		}
	}
	for _, k := range r.Config.Keys {
		ops := r.ops(k.Name)
		switch k.Check {
		case Linear:
			note("linearizable", CheckRegister(ops))
		case Fresh:
			note("fresh", CheckFresh(ops, ops))
		case Cached:
			note("fresh", CheckCached(ops))
		case Filtered:
			note("filters", r.CheckFiltered(k.Name))
		case FreshNearby:
			for c := range r.Config.Centres {
				note("fresh", CheckFresh(ops, r.nearby(ops, c)))
			}
		case Atomic:
			note("atomic", CheckAtomic(ops))
		}
		note("written", r.CheckWritten(k.Name))
		if !slices.Equal(k.R, oneReplica) && r.Struck[Ruin] == 0 { // a single copy, or several old ones, cannot know what was deleted
			note("forgotten", r.CheckForgotten(k.Name))
		}
		note("expired", r.CheckExpired(k.Name))
		note("context", r.CheckContexts(k.Name))
		if len(r.Disks) > 0 {
			note("converged", r.CheckConverged(k.Name))
			note("acknowledged", r.CheckAcknowledged(k.Name))
			note("resurrected", r.CheckResurrected(k.Name))
			if k.Check == Counted {
				note("acknowledged", r.CheckCounted(k.Name))
			}
		}
	}
	r.verifyPipelines(note)
	note("nearby", r.CheckNearby())
	note("evicted", r.CheckEvictions())
	note("refused", r.CheckRefused())
	if v := r.CheckDots(); v != nil {
		all = append(all, *v)
	}
	return all
}

// CheckConverged checks that all replicas of a key hold the same bytes, apart from pages, and that no other machine
// holds the key. Objects that contain only tombstones may be missing.
func (r *Result) CheckConverged(key string) error {
	var want []byte
	for _, machine := range r.Replicas[key] {
		if o, err := r.object(machine, key); err != nil {
			return err
		} else if !r.Dots.mayBeDeleted(o, r.Ended) {
			want = r.Disks[machine][key]
		}
	}
	for machine, disk := range r.Disks {
		holds, should := disk[key], want
		o, err := r.object(machine, key)
		if !slices.Contains(r.Replicas[key], machine) {
			should = nil
		}
		isGone := err == nil && should == nil && r.Dots.mayBeDeleted(o, r.Ended)
		if err != nil || !isGone && !bytes.Equal(vclock.Visible(holds), vclock.Visible(should)) {
			return fmt.Errorf("key %s: machine %d holds %s, want %s", key, machine, describe(holds), describe(should))
		}
	}
	return nil
}

func describe(encoded []byte) string {
	if encoded == nil {
		return "nothing"
	}
	var o vclock.Object
	if err := o.Decode(encoded); err != nil {
		return err.Error()
	}
	text := fmt.Sprintf("{context %v siblings", o.Context)
	for i := range o.Siblings {
		s := &o.Siblings[i]
		text += fmt.Sprintf(" %v %v %q", s.Dot, s.Kind, brief(payload(s)))
	}
	if o.Term != 0 {
		text += fmt.Sprintf(" %+v", o.Strict)
	}
	if o.Collection.Used {
		text += fmt.Sprint(" elements ", o.Collection.Summary.Counts)
	}
	return text + "}"
}

// CheckCounted checks that a counter includes every acknowledged increment, and no more increments
// than clients sent.
func (r *Result) CheckCounted(key string) error {
	least, most := int64(0), int64(0)
	for _, o := range r.ops(key) {
		switch {
		case o.Command != "incr" || o.Outcome == Refused:
		case o.Outcome == Acknowledged:
			least, most = least+1, most+1
		default:
			most++
		}
	}
	final, err := r.object(r.Replicas[key][0], key)
	if err != nil {
		return err
	}
	if n := final.Value(0, nil).Int; n < least || n > most {
		return fmt.Errorf("counter %s is %d, want %d to %d", key, n, least, most)
	}
	return nil
}

// CheckRefused checks that no value of a refused operation was stored or read.
func (r *Result) CheckRefused() error {
	refused := make(map[string]*Op)
	for _, o := range r.History {
		if o.Outcome == Refused && o.Value != "" {
			refused[o.Value] = o
		}
	}
	for d, w := range r.Dots {
		if o := refused[w.Payload]; o != nil && r.Stored[d] {
			return fmt.Errorf("operation %d was refused (%v), but version %v has its value", o.ID, o.Err, d)
		}
	}
	for _, o := range r.History {
		if w := refused[o.Reply.Text]; w != nil {
			return fmt.Errorf("operation %d was refused (%v), but operation %d read its value", w.ID, w.Err, o.ID)
		}
	}
	return nil
}

// CheckDots checks that each stored version equals the version that was made under its dot. No
// stored sibling may have been replaced by another.
func (r *Result) CheckDots() *Violation {
	for machine, disk := range r.Disks {
		for key := range disk {
			o, err := r.object(machine, key)
			if err != nil {
				return &Violation{"dots", err.Error()}
			}
			if v := r.Dots.check(key, o, r.Config.Unrecorded); v != nil {
				return v
			}
		}
	}
	return nil
}

// CheckFresh checks that no read in ops returns a value that was certainly overwritten before the
// read began. A value is overwritten if another write in ops began after its own write had ended.
// all contains the writes of every value.
func CheckFresh(all, ops []*Op) error {
	writes := map[string]*Op{}
	for _, o := range all {
		if o.Command == "set" {
			writes[o.Value] = o
		}
	}
	for _, read := range ops {
		if read.Command != "get" || read.Outcome != Acknowledged {
			continue
		}
		ended := int64(0) // end of the write whose value was read; 0 if nothing was read
		if !read.Reply.Nil {
			w := writes[read.Reply.Text]
			if w == nil {
				return fmt.Errorf("operation %d read %q, which no operation wrote", read.ID, brief(read.Reply.Text))
			}
			ended = w.Return
		}
		for _, w := range ops {
			if w.Command == "set" && w.Outcome == Acknowledged && w.Call > ended && w.Return < read.Call {
				return fmt.Errorf("operation %d read %s, though operation %d had overwritten it", read.ID, read.result(), w.ID)
			}
		}
	}
	return nil
}

// parseInt parses an integer reply.
func parseInt(r Reply) int64 {
	n, err := strconv.ParseInt(r.Text, 10, 64)
	if err != nil {
		return -1
	}
	return n
}
