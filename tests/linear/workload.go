package linear

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// Options describe a workload.
type Options struct {
	Keys         []Kind        // the keys that are in use at a time
	TTL          time.Duration // the longest life of a lock
	Large        bool          // collections have long elements
	Scripts      int           // percentage of requests that are scripts
	Transactions int           // percentage of requests that try to use two keys in MULTI
}

// Each operation without a reply doubles the search. So a key is replaced when it has maxOpen of them,
// maxUnknown writes with an unknown outcome, or maxOps operations. The state of a list shows the order of
// its writes, so it has at most maxUnknown open ones.
const maxOpen, maxUnknown, maxOps = 9, 5, 500

// Workload draws the requests of all clients and records their history.
type Workload struct {
	o Options

	mu      sync.Mutex
	inUse   []*key // guarded by mu
	all     []*key // guarded by mu
	history []*Op  // guarded by mu
}

// key is what the clients know of a key.
type key struct {
	name                  string
	kind                  Kind
	ops, running, unknown int    // unknown counts only writes
	sent, seen            string // the latest value that was sent, and that a reply has shown
}

func (k *key) open() int { return k.running + k.unknown }

// Request is a command, or a transaction.
type Request struct {
	Commands [][]string // the reply to the last one is the reply to the request
	ops      []*Op
}

// NewWorkload returns a workload with an empty history.
func NewWorkload(o Options) *Workload {
	w := &Workload{o: o}
	for _, kind := range o.Keys {
		w.inUse = append(w.inUse, w.newKey(kind))
	}
	return w
}

// newKey returns an unused key. Every two keys share a slot.
func (w *Workload) newKey(kind Kind) *key {
	k := &key{name: fmt.Sprintf("%s%d{%d}", kind, len(w.all), len(w.all)/2), kind: kind}
	w.all = append(w.all, k)
	return k
}

// Draw returns the next request of a client, which sends it now. from has Client, Node and Call.
func (w *Workload) Draw(r *rand.Rand, from Op) *Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := new(Request)
	first := w.drawOp(r, w.drawKey(r), from)
	switch n := r.IntN(100); {
	case n < w.o.Scripts:
		q.Commands = [][]string{first.script()}
	case n < w.o.Scripts+w.o.Transactions:
		q.Commands = [][]string{{"multi"}, first.Command(), {"exec"}}
	default:
		q.Commands = [][]string{first.Command()}
	}
	w.add(q, first)
	if k := w.drawKey(r); len(q.Commands) > 1 && first.scalar() && k != first.of {
		second := w.drawOp(r, k, from)
		q.Commands = slices.Insert(q.Commands, 2, second.Command())
		w.add(q, second)
	}
	return q
}

// ReadAll returns a request for each key that was ever used, which reads it.
func (w *Workload) ReadAll(from Op) (all []*Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, k := range w.all {
		o := w.fill(nil, k, patterns[k.kind][0], from)
		q := &Request{Commands: [][]string{o.Command()}}
		w.add(q, o)
		all = append(all, q)
	}
	return all
}

// drawKey mostly returns a key in use. Replaced keys still get some commands, which settle their
// unknown outcomes and show late effects.
func (w *Workload) drawKey(r *rand.Rand) *key {
	if k := w.all[len(w.all)-1-r.IntN(min(len(w.all), len(w.inUse)+4))]; r.IntN(4) == 0 && k.open() < maxOpen {
		return k
	}
	i := r.IntN(len(w.inUse))
	if k := w.inUse[i]; k.open() >= maxOpen || k.unknown >= maxUnknown || k.ops >= maxOps {
		w.inUse[i] = w.newKey(k.kind)
	}
	return w.inUse[i]
}

func (w *Workload) drawOp(r *rand.Rand, k *key, from Op) *Op {
	choice := patterns[k.kind]
	if k.kind == List && k.open() >= maxUnknown {
		choice = choice[:1]
	}
	return w.fill(r, k, choice[r.IntN(len(choice))], from)
}

// fill makes an operation from a pattern. Reads need no r.
func (w *Workload) fill(r *rand.Rand, k *key, pattern string, o Op) *Op {
	pad, recent := "", k.seen
	if w.o.Large && k.kind != Register && k.kind != Lock {
		pad = padding
	}
	if k.ops%4 == 0 {
		recent = k.sent
	}
	o.of, o.Words = k, slices.Insert(strings.Fields(pattern), 1, k.name)
	for i, word := range o.Words {
		switch word {
		case "V":
			k.sent = fmt.Sprint("v", len(w.history), pad)
			o.Words[i] = k.sent
		case "S":
			o.Words[i] = cmp.Or(recent, "none")
		case "T":
			o.Words[i] = fmt.Sprint(1 + r.Int64N(w.o.TTL.Milliseconds()))
		case "A", "B", "C":
			o.Words[i] = strings.ToLower(word) + pad
		case "E":
			o.Words[i] = string('a'+r.Int32N(3)) + pad
		}
	}
	return &o
}

// add adds an operation to a request and to the history.
func (w *Workload) add(q *Request, o *Op) {
	q.ops, w.history = append(q.ops, o), append(w.history, o)
	o.of.ops++
	o.of.running++
}

// End records the end of a request.
func (w *Workload) End(q *Request, at time.Duration, outcome Outcome, reply string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, o := range q.ops {
		o.Return, o.Outcome, o.Reply = at, outcome, reply
		if outcome == Acknowledged && i+1 < len(q.ops) {
			o.Reply, reply, _ = strings.Cut(reply, " ")
		}
		o.of.learn(o)
	}
}

func (k *key) learn(o *Op) {
	name := o.Words[0]
	if k.running--; o.unknown() && !reads(name) {
		k.unknown++
	}
	switch {
	case name == "set" && o.wrote():
		k.seen = o.Words[2]
	case name == "get" && o.Outcome == Acknowledged:
		k.seen = o.Reply
	}
}

// History returns all operations. No request may end while the caller uses them.
func (w *Workload) History() []*Op {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.history
}
