package node

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/replica/engine"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
)

// committer ends turns: it commits the log and then sends what the turn has queued for other nodes.
//
// With fsync=always the log reaches the disk later, by a goroutine of its own. The messages follow
// then, sent by the committer's goroutine.
//
// While the log refuses operations, every commit fails. But the engine then takes no writes and shows no refused
// value, so work that begins later is safe. Each piece of work therefore notes Node.LogFrom when it begins. After a
// failed commit, Node.Withholds tells by that position whether its messages and replies may leave.
type committer struct {
	db      *storage.DB
	flush   func()                 // sends what is queued for other nodes
	refused func(next storage.LSN) // called when the log refuses the operations before next; it must not block, and leads to resumeAt
	before  func()                 // queues the last messages of a turn; set before the first turn, or nil
	later   chan struct{}          // holds a token when run has to flush
	quit    chan struct{}          // closed by stop
	wg      sync.WaitGroup
	// committed tells run that the log is where messages may leave. It is made once, because every
	// request ends a turn.
	committed   func(error)
	lastRefused atomic.Uint64          // the last operation of a commit that has failed
	logFrom     atomic.Uint64          // see Node.LogFrom
	after       atomic.Pointer[func()] // called at the end of every turn
}

func newCommitter(db *storage.DB, flush func(), refused func(next storage.LSN)) *committer {
	c := &committer{db: db, flush: flush, refused: refused, later: make(chan struct{}, 1), quit: make(chan struct{})}
	c.logFrom.Store(wire.LogStart)
	c.committed = func(error) {
		select {
		case c.later <- struct{}{}:
		default:
		}
	}
	c.wg.Go(c.run)
	return c
}

// stop ends the committer's goroutine.
func (c *committer) stop() {
	close(c.quit)
	c.wg.Wait()
}

func (c *committer) run() {
	for {
		select {
		case <-c.quit:
			return
		case <-c.later:
			c.flush()
		}
	}
}

// Commit brings the log where messages may leave, and waits for that if it has to.
func (c *committer) Commit() error { return c.note(c.db.Commit()) }

// note takes the result of a commit, and returns it.
func (c *committer) note(err error) error {
	if err != nil {
		if last := c.db.Appended(); raise(&c.lastRefused, uint64(last)) {
			c.refused(last + 1)
		}
	}
	return err
}

// resumeAt says that no part of the node shows the refused operations before next to new work any more.
func (c *committer) resumeAt(next storage.LSN) { raise(&c.logFrom, uint64(next)) }

// raise makes a position at least to, and reports whether it was lower.
func raise(position *atomic.Uint64, to uint64) bool {
	for was := position.Load(); was < to; was = position.Load() {
		if position.CompareAndSwap(was, to) {
			return true
		}
	}
	return false
}

// withholds is Node.Withholds.
func (c *committer) withholds(logFrom uint64) bool {
	last := c.lastRefused.Load()
	return logFrom != 0 && logFrom <= last && uint64(c.db.Committed()) < last
}

// EndTurn ends a turn. It returns false when replies have to wait for OnCommitted.
func (c *committer) EndTurn() bool {
	if c.before != nil {
		c.before()
	}
	committed := c.commitTurn()
	if fn := c.after.Load(); fn != nil {
		(*fn)()
	}
	return committed
}

// AfterTurn has fn called at the end of every turn.
func (c *committer) AfterTurn(fn func()) { c.after.Store(&fn) }

// endTurn is EndTurn for turns without replies. Unlike Node.EndTurn, it may be called while writes run.
func (c *committer) endTurn() { c.EndTurn() }

func (c *committer) commitTurn() bool {
	committed, err := c.db.CommitAsync(c.committed)
	if !committed && err == nil {
		return false // with fsync=always: committed will be called
	}
	// A flush commits first. So after a failure it fails too, and drops the messages that are withheld.
	failed := c.note(err) != nil
	c.flush()
	return !failed
}

// OnCommitted reports whether replies may leave. If not, it calls fn once when that is known: with
// nil when they may leave, with an error when they may be wrong.
func (c *committer) OnCommitted(fn func(error)) bool {
	committed, err := c.db.CommitAsync(func(err error) { fn(c.note(err)) })
	if err != nil {
		fn(c.note(err))
	}
	return committed
}

// LogFrom returns a position in the log. Work that begins now sees no operation before it that the log lacks.
func (n *Node) LogFrom() uint64 { return n.commits.logFrom.Load() }

// Withholds reports whether work that began at a LogFrom may have seen an operation that the log has refused, and still
// lacks. It follows the commit for the work's output.
func (n *Node) Withholds(logFrom uint64) bool { return n.commits.withholds(logFrom) }

// noteRefusedLog keeps new work from the refused operations before next, which memory outside the engine may have.
func (n *Node) noteRefusedLog(next storage.LSN) {
	n.work.TryGo(func() {
		if n.wired.wait(n.work.Done()) {
			n.strict.table.CheckStored()
			n.state.SetLogFrom(uint64(next))
			n.commits.resumeAt(next)
		}
	})
}

// SyncLog waits until the disk has all that the node has stored, whatever storage.fsync says.
func (n *Node) SyncLog() error { return engine.Error(n.db.Sync()) }
