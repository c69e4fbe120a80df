package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

// Outcome is what a client knows about the effect of its operation.
type Outcome uint8

const (
	// Unknown: the operation may have taken effect, or may do so later.
	Unknown Outcome = iota
	// Acknowledged: the operation has taken effect.
	Acknowledged
	// Refused: the operation has not taken effect and never will.
	Refused
)

func (o Outcome) String() string { return [...]string{"unknown", "acknowledged", "refused"}[o] }

// Op is one operation of a client.
type Op struct {
	ID, Client int
	Machine    string
	Command    string // lower case
	Key        string
	Value      string   // the value that it writes; unique to this operation
	Saw        []string // the values that its context covers, for VCLOCK SET and DEL
	Levels     op.Levels
	// Call and Return order the calls and returns of all clients. Return is Never while the outcome
	// is unknown.
	Call, Return int64
	At, Done     time.Duration // since the start of the run, for reports
	Outcome      Outcome
	Reply        Reply
	Err          error
}

// Never is later than every other logical time.
const Never = int64(1) << 62

// Reply is a reply of the server.
type Reply struct {
	Nil    bool
	Error  bool
	Text   string   // a bulk string, status, error, context or the digits of an integer
	Values []string // the values of VCLOCK GET; Text is their context
}

// parseReply parses a RESP2 reply: one value, or a context with values.
func parseReply(b []byte) (Reply, error) {
	n, r := redcon.ReadNextRESP(b)
	if n == 0 || n != len(b) {
		return Reply{}, fmt.Errorf("reply %q", b)
	}
	if r.Type != redcon.Array {
		return Reply{Nil: r.Type == redcon.Bulk && bytes.HasPrefix(r.Raw, []byte("$-1")), Error: r.Type == redcon.Error, Text: r.String()}, nil
	}
	var parts []redcon.RESP
	reply := Reply{}
	r.ForEach(func(r redcon.RESP) bool {
		parts = append(parts, r)
		return true
	})
	if len(parts) == 1 {
		return parseReply(parts[0].Raw)
	}
	if len(parts) != 2 {
		return Reply{}, fmt.Errorf("reply %q", b)
	}
	parts[1].ForEach(func(r redcon.RESP) bool {
		reply.Values = append(reply.Values, r.String())
		return true
	})
	reply.Text, reply.Nil = parts[0].String(), len(reply.Values) == 0
	return reply, nil
}

// outcomeOf returns the outcome that a client can infer from an error.
func outcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Acknowledged
	case errors.Is(err, op.ErrNoQuorum), errors.Is(err, op.ErrOverloaded),
		errors.Is(err, op.ErrLevel), errors.Is(err, op.ErrNotReady), errors.Is(err, op.ErrChanging),
		errors.Is(err, op.ErrFull), errors.Is(err, op.ErrReadOnly), errors.Is(err, op.ErrSlow):
		return Refused
	}
	return Unknown
}

// reads reports whether the operation is read-only.
func (o *Op) reads() bool { return o.Command == "get" || o.Command == "vget" }

func (o *Op) String() string {
	return fmt.Sprintf("%5d  c%-2d %-3s %9.4f-%9.4f  %-7s %-4s %-28s r=%v w=%v: %s",
		o.ID, o.Client, o.Machine, o.At.Seconds(), o.Done.Seconds(), o.Command, o.Key, brief(o.Value), o.Levels.R, o.Levels.W, o.result())
}

func (o *Op) result() string {
	switch {
	case o.Err != nil:
		return fmt.Sprintf("%v (%v)", o.Outcome, o.Err)
	case o.Outcome == Unknown:
		return "unknown (the connection broke)"
	case o.Reply.Nil:
		return "nil"
	case o.Command == "vget":
		var values []string
		for _, v := range o.Reply.Values {
			values = append(values, brief(v))
		}
		return fmt.Sprint(values)
	}
	return brief(o.Reply.Text)
}

// brief shortens the padding of a value.
func brief(s string) string {
	if i := strings.IndexByte(s, '|'); i >= 0 && len(s) > 40 {
		return fmt.Sprintf("%s|+%d", s[:i], len(s)-i-1)
	}
	return s
}

// Result is the input of the checks.
type Result struct {
	Evictions []Eviction
	Abandoned int // members that a cache went on without
	Config    Config
	History   []*Op
	// Commands are the commands of pipeliners, in the order in which they were sent.
	Commands []*Command
	lives    []*life
	// Dots are all versions that nodes have made.
	Dots versions
	// Stored are the versions that were on a disk, or were replaced by another version.
	Stored map[vclock.Dot]bool
	// Disks are the encoded objects on each machine's disk at the end, by key.
	Disks []map[string][]byte
	// Replicas are the machines that replicate each key of the history.
	Replicas map[string][]int
	// Forgotten lists, by key, the logical times at which no disk held any record of the key.
	Forgotten map[string][]int64
	// Failures are the violations found while the cluster ran.
	Failures []Violation
	// Story lists the events of the run in order, for reports.
	Story []string
	// Metrics are the sums of the nodes' request counters.
	Metrics map[string]uint64
	// Lost counts the power losses that destroyed unsynced writes.
	Lost int
	// Struck counts the faults by kind.
	Struck [faults]int
	// Began and Ended are simulated times.
	Began, Ended time.Time
	slowSpans    []slowSpan
}

// Violation is an invariant that did not hold.
type Violation struct {
	Invariant string
	Text      string
}

func (v Violation) String() string { return v.Invariant + ": " + v.Text }

// ops returns the operations on a key.
func (r *Result) ops(key string) (ops []*Op) {
	for _, o := range r.History {
		if o.Key == key {
			ops = append(ops, o)
		}
	}
	return ops
}

// object returns the object of a key on a machine's disk at the end.
func (r *Result) object(machine int, key string) (*vclock.Object, error) {
	o := new(vclock.Object)
	b := r.Disks[machine][key]
	if b == nil {
		return o, nil
	}
	if err := o.Decode(b); err != nil {
		return nil, fmt.Errorf("object of key %s on machine %d: %w", key, machine, err)
	}
	return o, nil
}

// Summary describes the run in one line.
func (r *Result) Summary() string {
	var outcomes [3]int
	var took time.Duration
	for _, o := range r.History {
		outcomes[o.Outcome]++
		took = max(took, o.Done)
	}
	for _, c := range r.Commands {
		outcomes[c.Outcome]++
		took = max(took, c.Done)
	}
	return fmt.Sprintf("%d operations in %v: %d acknowledged, %d unknown, %d refused; %d versions, %d losses of power; %v; %v",
		len(r.History)+len(r.Commands), took.Round(time.Millisecond), outcomes[Acknowledged], outcomes[Unknown], outcomes[Refused], len(r.Dots), r.Lost, r.faults(), r.Metrics)
}

// faults returns the number of faults of each kind.
func (r *Result) faults() string {
	total, text := 0, ""
	for f, n := range r.Struck {
		if n > 0 {
			text += fmt.Sprintf(", %v %d", Fault(f), n)
		}
		total += n
	}
	return fmt.Sprintf("%d faults%s", total, text)
}

// keys returns the keys of the history.
func (r *Result) keys() (keys []string) {
	for _, o := range r.History {
		if !slices.Contains(keys, o.Key) {
			keys = append(keys, o.Key)
		}
	}
	slices.Sort(keys)
	return keys
}

// result returns the input of the checks.
func (w *World) result(disks []map[string][]byte) *Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dots.noteStoredTogether(w.stored)
	return &Result{
		Config: w.c, History: w.history, Commands: w.commands, lives: w.lives, Dots: w.dots, Stored: w.stored, Disks: disks, Replicas: w.replicas, Forgotten: w.forgotten,
		Evictions: w.evicted, Abandoned: len(w.abandoned), Failures: w.failures, Story: w.story, Metrics: w.metrics, Lost: w.lost, Struck: w.struck, slowSpans: w.slowSpans, Began: w.began, Ended: time.Now(),
	}
}
