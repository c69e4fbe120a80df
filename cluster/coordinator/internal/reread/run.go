package reread

import (
	"bytes"
	"context"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// maxInlineKeys bounds the work on an event loop to about a millisecond. maxInlineCalls spares a script that
// reads one key after another a long run in vain.
const maxInlineKeys, maxInlineCalls = 1024, 32

// program is what a run runs.
type program struct {
	programs op.Programs
	args     [][]byte
	levels   op.Levels // W is that of the reads
	isOpen   bool      // see op.Programs.Keys
	readOnly bool      // likewise
}

// run is one run of a program. It implements op.Tx and op.Deferrer.
type run struct {
	c *Coordinator
	program
	mayBlock bool
	runState
	round   round
	outcome chan bool // of a round, if the run may block

	req      *op.Request // nil if the caller waits
	mem      []byte      // of its key and arguments
	keptArgs [][]byte
}

type runState struct {
	query
	began   time.Time
	holds   hold.Mark
	dbs     hold.Databases
	calls   int // of Do
	err     error
	aborted bool

	keptLocks   bool // see copyReader.keepsLocks
	roundsLeft  int  // on an event loop
	atOneMoment int  // a quorum has had the versions of so many keys at one moment
	steady      int  // the keys of the last round, if that was steady; see moment.go

	keys      []key
	index     map[ring.Token]int // of keys, if there are many
	names     []byte
	confirmed int           // how many of keys have passed the first round
	since     time.Time     // of its earliest answer
	checkAt   time.Duration // the age at which Detach next confirms all keys

	away      []awayStep              // of the last call
	isAllAway bool                    // they are all steps of the run
	reply     func(out []byte) []byte // of DoLast
}

// key is a key that the program has read.
type key struct {
	keyVersion
	isKnown bool   // a replica has told the version
	agree   uint64 // the positions that have confirmed it in this round
	asked   uint64
}

// takes notes the version that the replica at a position holds, and reports whether all so far agree.
func (k *key) takes(pos int, version uint64) bool {
	invariant.Check(pos >= 0, "reread: a node without a replica confirms a key")
	if !k.isKnown {
		k.version, k.isKnown = version, true
	}
	k.agree |= 1 << uint(pos)
	return k.version == version
}

// runOnce runs the program, and appends its reply. err says whether that may count.
func (r *run) runOnce(out []byte) []byte {
	node, now := r.c.node, time.Now()
	r.forgetAway()
	r.runState = runState{began: now, since: now, checkAt: staleAfter, holds: node.Options.Replica.Holds().Mark(), keys: r.keys[:0], names: r.names[:0], away: r.away}
	r.query = query{v: node.View(), now: node.Millis(now), mayBlock: r.mayBlock, inOneBatch: r.readOnly}
	r.isAnyCopy = r.levels.W == op.One || r.levels.W == op.LocalOne
	if n := r.v.Ring.EffectiveN(); r.levels.W.IsMajority(n) {
		if r.level = atMajority; r.levels.Mode == op.Strict {
			r.level = linearizable
		}
	}
	return r.programs.Run(r, r.levels, r.args, out)
}

// Do implements op.Tx.
func (r *run) Do(steps []op.Step) error {
	if r.err != nil || len(steps) == 0 {
		return r.err
	}
	if r.calls++; !r.mayBlock && (r.calls > maxInlineCalls || len(r.keys)+len(steps) > vary.RereadKeys.Or(maxInlineKeys)) {
		r.err = errWouldWait
		return r.err
	}
	if r.err = r.readLocal(steps); r.err == nil && len(r.away) > 0 && r.reply == nil {
		r.err = r.askAndWait(r.away)
	}
	if r.err != nil {
		return r.err
	}
	for i := range steps {
		if s := &steps[i]; s.Later != nil {
			*s.Later = bytes.Clone(s.Out)
		}
	}
	return nil
}

// MayDefer implements op.Deferrer. A goroutine would send the questions of each run by themselves. An event loop
// sends those of a whole turn with one system call for each node.
func (r *run) MayDefer() bool { return !r.mayBlock && len(r.v.Ring.Members) > r.v.Ring.N }

// DoLast implements op.Deferrer. The steps that travel have their round in beginConfirming.
func (r *run) DoLast(steps []op.Step, reply func(out []byte) []byte) error {
	r.reply = reply
	return r.Do(steps)
}

// readLocal runs steps on the local copies, and leaves the others in away.
func (r *run) readLocal(steps []op.Step) error {
	reader := r.c.readerFor(r.query)
	defer reader.release()
	r.forgetAway()
	r.keys = slices.Grow(r.keys, len(steps))
	for i := range steps {
		if i%prefetchKeys == 0 && len(steps) > 1 {
			reader.prefetchSteps(steps[i:])
		}
		if reader.isWarmingDue() {
			reader.warmSteps(steps[i:])
		}
		s := &steps[i]
		at, ok := r.indexOf(s)
		if !ok || s.Op.Write {
			return errNeedsClaims
		}
		k := &r.keys[at]
		r.inOneBatch = r.inOneBatch && r.sharesBatch(r.keys[0].Token, k.Token)
		reader.inOneBatch = r.inOneBatch
		pos := reader.position(k.Token)
		if mayWait := r.mayBlock || r.reply != nil; pos < 0 && !mayWait {
			return errWouldWait
		} else if pos < 0 {
			r.away = append(r.away, awayStep{Step: s, key: at})
			continue
		}
		version, err := reader.run(k.Key, s)
		if err != nil {
			return err
		}
		if !k.takes(pos, version) {
			return errNeedsClaims
		}
	}
	r.keptLocks = r.calls == 1 && reader.keepsLocks
	r.isAllAway = r.calls == 1 && len(r.away) == len(steps)
	return nil
}

func (r *run) forgetAway() {
	clear(r.away)
	r.away = r.away[:0]
}

// indexOf returns the place of a step's key in keys, and adds a new one. ok is false if the run cannot take it.
func (r *run) indexOf(s *op.Step) (at int, ok bool) {
	token := ring.TokenOf(s.DB, s.Key)
	at, isKnown := r.index[token]
	if r.index == nil {
		at = slices.IndexFunc(r.keys, func(k key) bool { return k.Token == token })
		isKnown = at >= 0
	}
	if isKnown {
		return at, r.keys[at].DB == s.DB && bytes.Equal(r.keys[at].Name, s.Key)
	}
	if cap(r.names)-len(r.names) < len(s.Key) {
		r.names = make([]byte, 0, max(len(s.Key), min(2*cap(r.names)+256, inflight.MaxKept)))
	}
	r.names, r.dbs = append(r.names, s.Key...), r.dbs|hold.Database(s.DB)
	r.keys = append(r.keys, key{keyVersion: keyVersion{Key: replica.Key{Token: token, DB: s.DB, Name: r.names[len(r.names)-len(s.Key):]}}})
	if len(r.keys) > vary.ListedKeys.Or(inflight.FewKeys) {
		if r.index == nil {
			r.index = make(map[ring.Token]int, cap(r.keys))
		}
		for i := len(r.index); i < len(r.keys); i++ {
			r.index[r.keys[i].Token] = i
		}
	}
	return len(r.keys) - 1, len(r.keys) <= op.MaxTxnKeys
}

// Detached implements op.Tx. Any other program than a script needs a goroutine only for long work, and should not
// risk doing that twice.
func (r *run) Detached() bool { return r.mayBlock && r.isOpen }

// Detach implements op.Tx.
func (r *run) Detach() error {
	switch age := time.Since(r.began); {
	case r.err != nil:
	case !r.isOpen:
		r.err = errNeedsClaims
	case !r.mayBlock:
		r.err = errWouldWait
	case age > r.checkAt:
		r.forgetAnswers()
		r.since = time.Now()
		r.err = r.askAndWait(nil)
		r.checkAt = 2 * time.Since(r.began)
	}
	return r.err
}

func (r *run) giveUp() error {
	r.err = errNeedsClaims
	return r.err
}

// Discard implements op.Tx. The run has no effects.
func (r *run) Discard() {}

// Abort implements op.Tx.
func (r *run) Abort() { r.aborted = true }

// Flush implements op.Tx.
func (r *run) Flush(int, bool, func() error) error { return r.giveUp() }

// List implements op.Tx.
func (r *run) List(writes bool, _ op.TakeSnapshot) (op.Snapshot, error) {
	if writes {
		return nil, r.giveUp()
	}
	return nil, r.err
}

// CommitLast implements op.Tx.
func (r *run) CommitLast(uint8, []byte) { r.err = errNeedsClaims }

// MayRedo implements op.Tx.
func (r *run) MayRedo() bool { return false }

// Redo implements op.Tx.
func (r *run) Redo(op.Step) {}

// AfterCommit implements op.Tx.
func (r *run) AfterCommit(func()) { r.err = errNeedsClaims }

// Publish implements op.Tx. Only a transaction has a place among the commits.
func (r *run) Publish(func()) bool { return r.giveUp() == nil }

// Continue implements op.Tx.
func (r *run) Continue(op.Pages) (op.Ticket, error) { return op.Ticket{}, r.giveUp() }

// Context implements op.Tx.
func (r *run) Context() context.Context { return r.c.node.Tasks.Context() }
