package replica_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/calendar"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

const (
	stream = 3
	// header stands for what the caller of a Log puts before a payload.
	header = "header"
)

// logNode is a replica with a Log. As a Proposer it appends to its own stream.
type logNode struct {
	*node
	log       *replica.Log // nil: its runs store their effects themselves
	disk      *vfs.Mem
	term      vclock.Term
	refusal   error  // of Propose
	onPropose func() // runs once an entry has its index; may be nil

	mu      sync.Mutex
	entries []replica.Entry // guarded by mu: what its stream has had, from index 1 on
}

func openLogNode(t testing.TB, without replica.LogRule) *logNode {
	n := openDirectNode(t)
	n.log = replica.NewLog(n.Replica, replica.LogOptions{Stream: stream, Without: without})
	return n
}

func openDirectNode(t testing.TB) *logNode {
	n := &logNode{disk: vfs.NewMem(), term: 1}
	n.node = openNode(t, n.disk, 1)
	n.store.DB.PatchIf(func(k, value []byte) bool { return vclock.HasCollection(value) || key.IsPage(k) })
	return n
}

func (n *logNode) Log() *replica.Log { return n.log }

func (n *logNode) Propose(payload []byte) (index uint64, err error) {
	if n.refusal != nil {
		return 0, n.refusal
	}
	if index = n.append(payload); n.onPropose != nil {
		n.onPropose()
	}
	return index, nil
}

// append adds an entry to the node's stream.
func (n *logNode) append(payload []byte) (index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	whole, index := append([]byte(header), payload...), uint64(len(n.entries)+1)
	b := storage.Batch{Urgent: true}
	b.AppendEntry(stream, index, 1, whole)
	if _, err := n.store.DB.Apply(&b); err != nil {
		panic(err) // this may be a worker
	}
	n.entries = append(n.entries, replica.Entry{Index: index, Payload: whole[len(header):], Offset: len(header)})
	return index
}

// logged returns the entries after an index.
func (n *logNode) logged(after uint64) []replica.Entry {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.entries[min(after, uint64(len(n.entries))):]
}

func (n *logNode) last() uint64 { return uint64(len(n.logged(0))) }

// receive appends the entries that the node lacks.
func (n *logNode) receive(from *logNode) {
	for _, e := range from.logged(n.last()) {
		n.append(e.Payload)
	}
}

func (n *logNode) onStream(operation func(b *storage.Batch)) {
	var b storage.Batch
	operation(&b)
	_, err := n.store.DB.Apply(&b)
	n.must(err)
}

// cut drops the entries above an index.
func (n *logNode) cut(above uint64) {
	n.log.Drop(above)
	n.onStream(func(b *storage.Batch) { b.CutEntries(stream, above) })
	n.entries = n.entries[:above]
}

// jump leaves out all entries that the node has not applied.
func (n *logNode) jump(from *logNode) {
	n.entries = append([]replica.Entry(nil), from.logged(0)...)
	n.onStream(func(b *storage.Batch) { b.RestartStream(stream, n.last()) })
	n.log.Jump(n.last())
}

// applyUpTo applies the entries of the stream up to an index.
func (n *logNode) applyUpTo(index uint64) error {
	before := n.log.Applied()
	applied, err := n.log.Apply(n.logged(before)[:max(index, before)-before])
	if n.log.Applied() != before+uint64(applied) {
		n.Errorf("Apply counts %d entries from %d to %d", applied, before, n.log.Applied())
	}
	return err
}

// follow receives and applies all entries of a leader, which may be the node itself.
func (n *logNode) follow(leader *logNode) {
	n.Helper()
	n.receive(leader)
	n.must(n.applyUpTo(n.last()))
}

func keyIn(db uint8, name string) replica.Key {
	return replica.Key{Token: ring.TokenOf(db, []byte(name)), DB: db, Name: []byte(name)}
}

// command is an operation on one key. It returns its reply, and whether it has changed the object.
type command struct {
	key replica.Key
	at  hlc.Timestamp // its events follow this time
	do  func(x *execution) (reply string, wrote bool)
}

// execution is one run of a command on a node.
type execution struct {
	n    *logNode
	key  replica.Key
	s    *replica.Scratch
	last hlc.Timestamp
}

func (x *execution) NextDot(seen hlc.Timestamp) (vclock.Dot, error) {
	x.last = max(x.last, seen) + 1
	return vclock.Dot{Node: vclock.Incarnation(x.n.term), Time: x.last}, nil
}

func (x *execution) Alone() bool                     { return false }
func (x *execution) Situation() collection.Situation { return collection.Situation{Sole: true} }

// shown returns the type that clients see.
func (x *execution) shown() vclock.Type {
	if t, deadline := x.s.Object.Shown(); !vclock.Expired(deadline, time.Now().UnixMilli()) {
		return t
	}
	return vclock.TypeNone
}

func (x *execution) open(t vclock.Type) *collection.Copy {
	exists := x.shown() != vclock.TypeNone
	c := x.n.Collection(x.s, x.key, &x.s.Object, x)
	c.Select(t, exists)
	return c
}

// runOn runs the command on a loaded key, and returns the record to store.
func (c command) runOn(n *logNode, s *replica.Scratch) (reply string, write []byte, err error) {
	wrote := false
	s.Object.Term = n.term
	if err := collection.Try(func() { reply, wrote = c.do(&execution{n, c.key, s, c.at}) }); err != nil || !wrote {
		return reply, nil, err
	}
	s.Object.Term, s.Reported = n.term, true
	write, err = n.Encode(s, c.key, &s.Object)
	return reply, write, err
}

func put(next vclock.Sibling) func(*execution) (string, bool) {
	return func(x *execution) (string, bool) {
		dot, _ := x.NextDot(x.s.Object.Time())
		_, err := x.s.Object.Update(dot, nil, next)
		collection.Require(err)
		return "OK", true
	}
}

func setUntil(value string, deadline int64) func(*execution) (string, bool) {
	return put(vclock.Sibling{Kind: vclock.String, Value: []byte(value), Deadline: deadline})
}

func setTo(value string) func(*execution) (string, bool) { return setUntil(value, 0) }

func del(x *execution) (string, bool) {
	if x.shown() == vclock.TypeNone {
		return "0", false
	}
	return put(vclock.Sibling{Kind: vclock.Tombstone})(x)
}

func incrBy(delta int64) func(*execution) (string, bool) {
	return func(x *execution) (string, bool) {
		o, now := &x.s.Object, time.Now().UnixMilli()
		if x.shown() == vclock.TypeNone {
			put(vclock.Sibling{Kind: vclock.Counter, Delta: delta})(x)
		} else if _, isNumber := vclock.ParseInt(o.Value(now, nil).Data); !isNumber {
			return "not a number", false
		} else {
			dot, _ := x.NextDot(o.Time())
			_, err := vclock.Rules{}.Add(o, dot, vclock.Sibling{Kind: vclock.Counter, Delta: delta}, false)
			collection.Require(err)
		}
		return string(o.Value(now, nil).Data), true
	}
}

func edit(t vclock.Type, change func(*collection.Copy)) func(*execution) (string, bool) {
	return func(x *execution) (string, bool) {
		if shown := x.shown(); shown != t && shown != vclock.TypeNone {
			return "WRONGTYPE", false
		}
		c := x.open(t)
		change(c)
		reply, wrote := strconv.Itoa(c.Len()), c.Edited()
		if wrote {
			c.Seal()
		}
		return reply, wrote
	}
}

func zadd(from, to int) func(*execution) (string, bool) {
	return edit(vclock.TypeSortedSet, adds(from, to))
}

// get replies with all that the key shows.
func get(x *execution) (string, bool) {
	t := x.shown()
	if !t.IsCollection() {
		return string(x.s.Object.Value(time.Now().UnixMilli(), nil).Data), false
	}
	var all strings.Builder
	c := x.open(t)
	for e := range c.Range(0, c.Len(), false) {
		fmt.Fprintln(&all, string(e.Name), string(e.Value), e.Score)
	}
	return all.String(), false
}

// outcome is what a client learns of a run, and the index for which its reply has to wait.
type outcome struct {
	reply   string
	pending uint64
	err     error
}

// commandTask is a command as a Task and as a Reader.
type commandTask struct {
	command
	n *logNode
	outcome
	done chan struct{}
}

func (t *commandTask) Key() replica.Key                 { return t.key }
func (t *commandTask) Keep()                            {}
func (t *commandTask) Late() bool                       { return false }
func (t *commandTask) Log() *replica.Log                { return t.n.log }
func (t *commandTask) Propose(p []byte) (uint64, error) { return t.n.Propose(p) }
func (t *commandTask) Done(err error)                   { t.err = err; close(t.done) }

func (t *commandTask) Apply(s *replica.Scratch) (write []byte, err error) {
	t.reply, write, err = t.runOn(t.n, s)
	t.pending = s.Pending()
	return write, err
}

func (t *commandTask) Loaded(s *replica.Scratch, err error) {
	if s.MayBlock = true; err == nil {
		_, err = t.Apply(s)
	}
	t.Done(err)
}

// runTask runs a command as a Task.
func (n *logNode) runTask(c command) outcome {
	t := &commandTask{command: c, n: n, done: make(chan struct{})}
	n.Do(t)
	<-t.done
	return t.outcome
}

// read returns what a key shows, by a read of the log if the node has one.
func (n *logNode) read(k replica.Key) outcome {
	t := &commandTask{command: command{key: k, do: get}, n: n, done: make(chan struct{})}
	if n.log != nil {
		n.log.Read(t)
	} else {
		n.Read(t)
	}
	<-t.done
	return t.outcome
}

// stored returns what a key shows in the store.
func (n *logNode) stored(k replica.Key) string {
	got := n.unlogged().read(k)
	n.must(got.err)
	return got.reply
}

// unlogged returns the node for runs that do not use its log.
func (n *logNode) unlogged() *logNode { return &logNode{node: n.node, term: n.term} }

// runGroup runs commands on different keys as a Group.
func (n *logNode) runGroup(isLong bool, commands ...command) (all outcome) {
	g, token := n.NewGroup(), func(i int) ring.Token { return commands[i].key.Token }
	if g.SetProposer(n); isLong {
		g.LockLong(len(commands), token)
	} else {
		g.Lock(len(commands), token, true)
	}
	defer g.Unlock()
	for _, c := range commands {
		s := new(replica.Scratch)
		if _, err := g.Load(s, c.key, true); err != nil {
			return outcome{err: err}
		}
		reply, write, err := c.runOn(n, s)
		if all.reply += reply + ";"; err != nil {
			return outcome{err: err}
		}
		g.Stage(s, c.key, write)
	}
	all.err, all.pending = g.Store(), g.Pending()
	return all
}

// run runs a command at the node's next time, and returns its reply.
func (n *logNode) run(k replica.Key, do func(*execution) (string, bool)) string {
	n.Helper()
	got := n.runTask(n.command(k, do))
	n.must(got.err)
	return got.reply
}

func (n *logNode) command(k replica.Key, do func(*execution) (string, bool)) command {
	n.dot.Time += hlc.FromMillis(1)
	return command{k, n.dot.Time, do}
}

// repair gives the node another replica's records of some keys, as anti-entropy does.
func (n *logNode) repair(from *logNode, keys ...replica.Key) error {
	for _, k := range keys {
		record, err := from.Load(k)
		if vclock.IsPaged(record) {
			err = n.Pull(k, from.serve, replica.MergeRule{})
		} else if len(record) > 0 {
			err = n.Repair([]replica.Record{{Key: engineKey(k), Value: record}}, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *logNode) serve(request []byte) ([]byte, error) {
	return n.ServeElements(request, replica.MergeRule{})
}

func engineKey(k replica.Key) []byte { return key.AppendUser(nil, uint64(k.Token), k.DB, k.Name) }

// tidy removes what is flushed or dead, and the pages without a head.
func (n *logNode) tidy() error {
	_, purgeErr := n.Purge(func() bool { return false })
	_, err := n.Collect(0, ring.Slots-1, func(int) bool { return true })
	return cmp.Or(err, n.Sweep(func() bool { return true }), purgeErr)
}

// contents describes all that equal replicas have in common, except for the sloppy database. It also checks that sums
// and tallies match the records, and that each page has its head.
func (n *logNode) contents() string {
	n.Helper()
	var all strings.Builder
	var sum, sloppy uint64
	var bytes int64
	trees, pages := map[uint64]bool{}, map[uint64]bool{}
	n.must(n.store.ScanAll(key.AppendToken(nil, 0), key.AppendToken(nil, uint64(ring.TokenEnd)), func(at, record []byte) bool {
		k, err := replica.KeyOf(at)
		if sum ^= replica.Sum(at, record); err != nil {
			_, tree := key.ParsePage(at)
			pages[tree] = true
		} else if k.DB == key.Sloppy {
			sloppy ^= replica.Sum(at, record)
		} else {
			trees[collection.TreeOf(record)] = true
			fmt.Fprintf(&all, "%d %s: %x %q\n", k.DB, k.Name, vclock.Head(record), n.stored(k))
		}
		return true
	}))
	for tree := range pages {
		if !trees[tree] {
			n.Errorf("the pages of tree %x have no head", tree)
		}
	}
	n.must(n.ScanHeads(0, ring.TokenEnd, func(h *replica.Head) bool {
		if _, exact := n.store.Tally(h.Key.Token.Slot()); !exact {
			n.Errorf("the tally of %s is not exact", h.Key.Name)
		}
		bytes += h.Bytes
		dates := slices.Clone(n.store.Calendar().Of(int(h.Key.Token.Slot())))
		if slices.SortFunc(dates, func(a, b calendar.Group) int { return cmp.Compare(a.ID, b.ID) }); h.Key.DB != key.Sloppy {
			fmt.Fprintf(&all, "deadlines beside %s: %v\n", h.Key.Name, dates)
		}
		return true
	}))
	if counted, _ := n.Bytes(0, ring.Slots-1); counted != bytes || n.store.DB.Sum(0, storage.SumLeaves) != sum {
		n.Errorf("%d bytes with the sum %x count as %d with %x", bytes, sum, counted, n.store.DB.Sum(0, storage.SumLeaves))
	}
	fmt.Fprintf(&all, "sum %x\n%s", sum^sloppy, n.counts())
	return all.String()
}

// counts describes the key counts of the first databases.
func (n *logNode) counts() (text string) {
	for db := range uint8(2) {
		keys, err := n.Count(n.Context(), db, 0, ring.Slots-1)
		n.must(err)
		text += fmt.Sprintf("database %d: %d keys, %d expire\n", db, keys.Living, keys.Expiring)
	}
	return text
}

// wantSame fails the test unless some nodes have the contents of the first.
func wantSame(first *logNode, others ...*logNode) {
	first.Helper()
	want := strings.Split(first.contents(), "\n")
	for i, n := range others {
		for j, got := range strings.Split(n.contents(), "\n") {
			if got != want[min(j, len(want)-1)] {
				first.Fatalf("node %d has\n%.300s\nwant\n%.300s", i, got, want[min(j, len(want)-1)])
			}
		}
	}
}
