package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/server/command"
)

// Written is a version as its node made it. A dot identifies it.
type Written struct {
	Empties  bool   // it leaves a collection without elements, which is collected like a tombstone
	Name     string // of its op.Op
	Strict   bool   // the leader of a strict key has made it
	Key      string
	Kind     vclock.Kind
	Payload  string
	Deadline int64
	// Again says that it is from the second attempt of an assignment, and Replaces that its command replaces
	// the whole key. Cumulative says that it is a hash, a counter within one data centre, or their like. See
	// versions.removers.
	Again, Replaces, Cumulative bool
	Floor                       hlc.Timestamp // of its context, when it was made
	// Op is the operation that made the version, or -1 if unknown.
	Op int
	// Over are the versions that it replaced when it was made. Later are the versions that it
	// replaces wherever both meet: its client had seen them, or its node heard of them afterwards.
	// Such a late replacement may never have been stored.
	Over, Later []vclock.Dot

	madeIn    workingCopy
	wrongTime int64 // the latest Unix millisecond of a ClockStep since it was made, or 0
}

// workingCopy names the steps that are stored together or not at all. A version that another one of them has
// replaced is stored only if that one is.
type workingCopy struct {
	call *op.Call
	now  int64
}

// noteStoredTogether adds the versions that a stored one has replaced in its working copy.
func (p versions) noteStoredTogether(stored map[vclock.Dot]bool) {
	for next := slices.Collect(maps.Keys(stored)); len(next) > 0; next = next[1:] {
		for _, d := range p[next[0]].Over {
			if !stored[d] && p[d].madeIn == p[next[0]].madeIn && p[d].Op != p[next[0]].Op {
				stored[d], next = true, append(next, d)
			}
		}
	}
}

// same reports whether two versions have the same content.
func (a Written) same(b Written) bool {
	return a.Key == b.Key && a.Kind == b.Kind && a.Payload == b.Payload && a.Deadline == b.Deadline
}

// versions is the causal order: all versions ever made, and the versions that each replaced.
// Replicas must agree with it. Nodes report their versions as they make them, under the lock of the
// key.
type versions map[vclock.Dot]Written

// recordVersions makes all operations of the command table report their versions.
func (w *World) recordVersions() {
	w.table = command.NewTable()
	w.served = make(map[string]*op.Op)
	for _, op := range w.table.Ops() {
		w.served[op.Name] = w.recording(new(*op))
		w.ops[op.Name] = w.net.attempts.counting(w.served[op.Name])
		if op.Name == "elements-redo" { // it belongs to this table, and to no command
			*op = *w.ops[op.Name]
		}
	}
	for _, own := range evict.Ops() {
		w.served[own.Name] = w.recording(own)
	}
	for i := range w.table.Len() {
		c := w.table.ByIndex(i)
		if c.Variant != nil { // its copy of the command has the same pointer
			*c.Variant.Op = *w.ops[c.Variant.Op.Name]
		}
		switch {
		case c.Op != nil:
			c.Op = w.ops[c.Op.Name]
		case c.Scatter != nil:
			c.Scatter.Op = w.ops[c.Scatter.Op.Name]
		}
	}
}

// recording returns a copy of an operation that reports every version it makes.
func (w *World) recording(operation *op.Op) *op.Op {
	if !operation.Write {
		return operation
	}
	watched := *operation
	watched.Run = func(c *op.Call) {
		w.recordFound(c)
		operation.Run(c)
	}
	watched.After = func(c *op.Call) {
		if operation.After != nil {
			operation.After(c)
		}
		w.recordVersion(operation, c)
	}
	return &watched
}

// recordFound records the versions that an operation finds.
func (w *World) recordFound(c *op.Call) {
	var found []vclock.Dot
	for i := range c.Object.Siblings {
		found = append(found, c.Object.Siblings[i].Dot)
	}
	w.mu.Lock()
	w.found[c] = found
	err := w.dots.checkSpent(string(c.Key), c.Object)
	if err == nil && w.c.Centres > 1 {
		err = w.dots.checkDeadline(c)
	}
	w.mu.Unlock()
	if err != nil {
		w.fail(err.Invariant, "%s", err.Text)
	}
}

// checkDeadline checks that a removal has taken no deadline from the writes that it has not seen.
func (p versions) checkDeadline(c *op.Call) *Violation {
	if !c.Exists || c.Deadline != 0 {
		return nil
	}
	hasWrites := false
	for _, s := range c.Object.Siblings {
		switch isRemoval := s.Kind == vclock.Tombstone || p[s.Dot].Empties; {
		case isRemoval && s.Timer == (vclock.Dot{}): // else it carries a PERSIST
		case s.Deadline <= c.Now:
			return nil
		default:
			hasWrites = true
		}
	}
	if !hasWrites {
		return nil
	}
	return &Violation{"deadline", fmt.Sprintf("key %s never expires, although all its writes do: %s", c.Key, describe(c.Object.Append(nil)))}
}

// checkSpent checks that a counter does not include what a tombstone beside it has replaced, although the later
// increments of a node repeat that. It judges only whole counters that have never fallen.
func (p versions) checkSpent(name string, o *vclock.Object) *Violation {
	if o.HasFractions() {
		return nil
	}
	var replaced []vclock.Dot
	for _, s := range o.Siblings {
		if s.Kind == vclock.Tombstone {
			replaced = append(replaced, p[s.Dot].Over...)
		} else if s.Kind != vclock.Counter {
			return nil
		}
	}
	var most int64
	for _, s := range o.Siblings {
		if s.Kind != vclock.Counter || replaced == nil {
			continue
		}
		most += s.Delta
		isEarlier := func(d vclock.Dot) bool { return d.Node == s.Node && p[d].Kind == vclock.Counter }
		for d, later := s.Dot, s.Delta; ; {
			i := slices.IndexFunc(p[d].Over, isEarlier)
			if i < 0 {
				break
			}
			d = p[d].Over[i]
			sum, _ := vclock.ParseInt([]byte(p[d].Payload))
			if sum >= later || sum < 0 {
				return nil
			}
			if later = sum; slices.Contains(replaced, d) {
				most -= sum
				break
			}
		}
	}
	if n := o.Value(0, nil).Int; replaced != nil && n > most {
		return &Violation{"resurrected", fmt.Sprintf("counter %s is %d, but only %d follow its resets: %s", name, n, most, describe(o.Append(nil)))}
	}
	return nil
}

// recordVersion records the version that an operation has made, which is the newest sibling.
func (w *World) recordVersion(operation *op.Op, c *op.Call) {
	s := c.Object.Newest()
	what := Written{Key: string(c.Key), Kind: s.Kind, Payload: payload(s), Deadline: s.Deadline, Op: opOf(c.Args)}
	what.Strict, what.madeIn = c.Strict(), workingCopy{c, c.Now}
	what.Name = operation.Name
	what.Empties = s.Kind == vclock.Edit && c.Object.Collection.Summary.Oldest == 0
	what.Again, what.Floor = w.net.attempts.isRepeated(operation.Name, c.Args), c.Object.Context.Floor
	what.Replaces, what.Cumulative = replacesKey(operation, what), isCumulative(s) && (s.Kind != vclock.Counter || w.c.Centres < 2)
	w.mu.Lock()
	for _, d := range w.found[c] {
		if !c.Object.Has(d) {
			what.Over = append(what.Over, d)
			if earlier := w.dots[d]; earlier.madeIn != what.madeIn {
				w.stored[d] = true
			}
		}
	}
	what.Later = w.coveredBy(c)
	delete(w.found, c)
	if what.Op >= 0 {
		// The second run of an operation replaces the version that the first run made at the same
		// node. Other nodes refused the operation and stored nothing.
		for _, d := range w.runs[what.Op] {
			isRetryBeside := operation.HasContext && c.Object.Has(d) // see op.Op.HasContext
			if d.Node == s.Dot.Node && !isRetryBeside {
				what.Over = append(what.Over, d)
			}
		}
		w.runs[what.Op] = append(w.runs[what.Op], s.Dot)
	}
	before, known := w.dots[s.Dot]
	w.dots[s.Dot] = what
	w.mu.Unlock()
	if known && !before.same(what) {
		w.fail("dots", "dot %v identifies both %+v and %+v", s.Dot, before, what)
	}
}

// coveredBy returns the versions that the context of VCLOCK SET or DEL covers. The write replaces
// them even if this node does not hold them. The caller holds mu.
func (w *World) coveredBy(c *op.Call) (dots []vclock.Dot) {
	if len(c.Args) < 4 || string(c.Args[0]) != "vclock" {
		return nil
	}
	var seen vclock.Context
	if err := seen.ParseToken(c.Args[3], c.ClusterID, ring.KeyHash(c.DB, c.Key)); err != nil {
		return nil // the operation has rejected the context
	}
	for d, what := range w.dots {
		if what.Key == string(c.Key) && seen.Covers(d) {
			dots = append(dots, d)
		}
	}
	return dots
}

// opOf parses the number of an operation from its arguments.
func opOf(args [][]byte) int {
	for _, a := range args[1:] {
		text := string(a)
		if end := strings.IndexAny(text, "|;"); end > 1 && text[0] == 'v' {
			if n, err := strconv.Atoi(text[1:end]); err == nil {
				return n
			}
		}
	}
	return -1
}

// recordCovered records that a version replaces another one which its node had not seen when it
// made it.
func (w *World) recordCovered(by, over vclock.Dot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if what, known := w.dots[by]; known {
		what.Later = append(slices.Clone(what.Later), over)
		w.dots[by] = what
	}
}

// payload returns the content of a sibling.
func payload(s *vclock.Sibling) string {
	if s.Kind == vclock.Counter {
		return fmt.Sprint(s.Delta)
	}
	return string(s.Value)
}

// successors returns, for each version of a key, the versions that replaced it.
func (p versions) successors(key string) map[vclock.Dot][]vclock.Dot {
	by := make(map[vclock.Dot][]vclock.Dot)
	for d, w := range p {
		if w.Key == key {
			for _, over := range slices.Concat(w.Over, w.Later) {
				by[over] = append(by[over], d)
			}
		}
	}
	return by
}

// mayBeOverruled reports whether a version of the default mode belongs to a key that was also strict.
// It loses if its node did not know of the strict record.
func (p versions) mayBeOverruled(d vclock.Dot) bool {
	if own := p[d]; !own.Strict {
		for _, w := range p {
			if w.Strict && w.Key == own.Key {
				return true
			}
		}
	}
	return false
}

// wasBarred reports whether the operation of a strict version ran again at another node. The earlier attempt never
// takes effect, even if its node has stored it.
func (p versions) wasBarred(d vclock.Dot) bool {
	own := p[d]
	for other, w := range p {
		isRetry := w.Op == own.Op && other.Node != d.Node && other.Time > d.Time
		if own.Strict && isRetry {
			return true
		}
	}
	return false
}

// kept reports whether a version is held, or was replaced or removed by a version that is itself kept.
// Tombstones and expired versions may be gone.
func (p versions) kept(d vclock.Dot, held *vclock.Object, by map[vclock.Dot][]vclock.Dot, now int64) bool {
	seen := make(map[vclock.Dot]bool)
	var search func(vclock.Dot) bool
	search = func(d vclock.Dot) bool {
		if seen[d] {
			return false
		}
		seen[d] = true
		w := p[d]
		mayBeGone := w.Kind == vclock.Tombstone || w.Empties || vclock.Expired(w.Deadline, max(now, w.wrongTime))
		return held.Has(d) || mayBeGone || slices.ContainsFunc(by[d], search) || slices.ContainsFunc(p.removers(d, held), search)
	}
	return search(d) || p.mayBeOverruled(d)
}

// replaces reports whether a version replaced another, directly or indirectly.
func (p versions) replaces(newer, older vclock.Dot) bool {
	seen := make(map[vclock.Dot]bool)
	var search func(vclock.Dot) bool
	search = func(d vclock.Dot) bool {
		if seen[d] {
			return false
		}
		seen[d] = true
		return slices.ContainsFunc(p[d].Over, func(over vclock.Dot) bool { return over == older || search(over) })
	}
	return search(newer)
}
