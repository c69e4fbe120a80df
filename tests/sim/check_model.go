package sim

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/server/command"
)

// model predicts the replies to commands that run one after another on a map. It runs the
// operations of the command table itself. Tests of package command compare each command with a real
// redis-server, so these tests check only the order.
type model struct{ table *command.Table }

// entry is the state of a key as a client sees it. Equal contents make equal entries.
type entry struct {
	exists   bool
	value    string
	dumped   bool  // the key holds no string, and value is its DUMP
	deadline int64 // Unix time in milliseconds; 0: none
}

// part is the effect of a command on one of its keys.
type part struct {
	model *model
	op    *op.Op
	key   string
	args  [][]byte
}

// modelNow is the current time in the model, and the start time of every run. Deadlines are more
// than a day away, so that no key expires during a run.
var modelNow = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// run applies a part and returns its reply and the next state.
func (e entry) run(p *part) (reply []byte, next entry) {
	var o modelObject
	if e.dumped {
		o.run(p.model.part("restore", p.key, strconv.FormatInt(e.deadline, 10), e.value, "absttl"))
	} else if e.exists {
		// An empty object accepts any version.
		_, _ = o.Update(o.nextDot(), nil, vclock.Sibling{Kind: vclock.String, Value: []byte(e.value), Deadline: e.deadline})
	}
	before := o.dots
	c := o.run(p)
	put, removed, added, expired, value, deadline, delta := c.Effect()
	switch {
	case put && string(o.run(p.model.part("type", p.key)).Out) == "+string\r\n":
		e = entry{exists: true, value: string(value), deadline: deadline}
	case removed:
		e = entry{}
	case added:
		n, _ := strconv.ParseInt(e.value, 10, 64) // "" counts as 0
		e.exists, e.value, e.deadline = true, strconv.FormatInt(n+delta, 10), deadline
	case expired:
		e.deadline = deadline
	case o.dots != before: // a collection or a document has changed
		dump := o.run(p.model.part("dump", p.key))
		e.value, e.exists = parseBulk(string(dump.Out))
		e.dumped, e.deadline = e.exists, dump.Deadline
	}
	return c.Out, e
}

// modelObject holds an entry while an operation runs on it.
type modelObject struct {
	vclock.Object
	dots hlc.Timestamp // number of dots made so far
}

func (o *modelObject) nextDot() vclock.Dot {
	o.dots++
	return vclock.Dot{Node: 1, Time: hlc.FromTime(modelNow) + o.dots}
}

func (o *modelObject) run(p *part) *op.Call {
	c := &op.Call{Args: p.args, Key: []byte(p.key), Proto: 2, MaxValue: op.DefaultMaxValue}
	if err := op.RunOn(p.op, c, &o.Object, modelNow.UnixMilli(), o.nextDot); err != nil {
		panic(err) // no pattern reaches a limit
	}
	return c
}

// part returns the effect of a command on one key.
func (m *model) part(words ...string) *part {
	parts, _ := m.parts(words)
	return &parts[0]
}

// parts splits a command into its effects on single keys. gather combines their replies.
func (m *model) parts(words []string) (parts []part, gather func(replies [][]byte) []byte) {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	c, _ := m.table.Resolve(nil, args)
	if c == nil || c.Op == nil && c.Scatter == nil {
		panic("no command of keys: " + strings.Join(words, " "))
	}
	if c.Op != nil {
		return []part{{m, c.Op, words[c.FirstKey], args}}, func(replies [][]byte) []byte { return replies[0] }
	}
	n, _, _ := c.Keys(args)
	for i := range n {
		key, of := c.Scatter.Part(c, args, i)
		parts = append(parts, part{m, c.Scatter.Op, string(key), of})
	}
	return parts, func(replies [][]byte) []byte {
		requests := make([]*op.Request, len(replies))
		for i, r := range replies {
			requests[i] = &op.Request{Op: c.Scatter.Op, Out: r}
		}
		return c.Scatter.Gather(nil, requests)
	}
}

// sameReply reports whether a reply equals that of the model. Remaining times and deadlines may
// differ by up to the duration of the run.
func sameReply(command string, got string, want []byte) bool {
	if got == string(want) {
		return true
	}
	slack := int64(clockSlack / time.Second)
	switch command {
	case "pttl", "pexpiretime":
		slack = int64(clockSlack / time.Millisecond)
	case "ttl", "expiretime":
	case "spop", "smembers": // a set promises no order
		return slices.Equal(sortedLines(got), sortedLines(string(want)))
	default:
		return false
	}
	a, b := parseIntReply([]byte(got)), parseIntReply(want)
	return a > 0 && b > 0 && max(a-b, b-a) < slack
}

func sortedLines(reply string) []string { return slices.Sorted(strings.Lines(reply)) }

// clockSlack is longer than any run, and shorter than the difference between any two durations in
// commands.
const clockSlack = 3 * time.Hour

// parseIntReply parses an integer reply, and returns -1 for other replies.
func parseIntReply(reply []byte) int64 {
	n, err := strconv.ParseInt(string(bytes.TrimSuffix(bytes.TrimPrefix(reply, []byte(":")), []byte("\r\n"))), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// keys returns the keys of a command.
func (m *model) keys(c *Command) (keys []string) {
	parts, _ := m.parts(c.Words)
	for _, p := range parts {
		keys = append(keys, p.key)
	}
	return keys
}
