package node

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/replica/engine"
	"kvstore/storage"
)

// committer ends turns: it commits the log and then sends what the turn has queued for other nodes.
//
// With fsync=always the log reaches the disk later, by a goroutine of its own. The messages follow
// then, sent by the committer's goroutine.
type committer struct {
	db      *storage.DB
	flush   func()        // sends what is queued for other nodes
	refused func()        // called when the log begins to fail; it must not block
	before  func()        // queues the last messages of a turn; set before the first turn, or nil
	later   chan struct{} // holds a token when run has to flush
	quit    chan struct{} // closed by stop
	wg      sync.WaitGroup
	// committed tells run that the log is where messages may leave. It is made once, because every
	// request ends a turn.
	committed func(error)
	failed    atomic.Pointer[logFailure] // the last one, or nil
	after     atomic.Pointer[func()]     // called at the end of every turn
}

// logFailure says when the log first refused the operations up to one. The engine takes no further
// ones until the log works again, so a later operation means another failure.
type logFailure struct {
	upTo storage.LSN
	at   time.Time
}

// failedFor is how long every turn counts as failed once the log refuses. A turn that wrote before
// the refusal ends well within that time. Later turns hold only reads and refused writes.
const failedFor = time.Second

func newCommitter(db *storage.DB, flush, refused func()) *committer {
	c := &committer{db: db, flush: flush, refused: refused, later: make(chan struct{}, 1), quit: make(chan struct{})}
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
func (c *committer) Commit() error { return c.judge(c.db.Commit()) }

// judge decides whether a failure of the log concerns the turn that met it.
func (c *committer) judge(err error) error {
	if err == nil {
		return nil
	}
	last, upTo := c.failed.Load(), c.db.Appended()
	if last == nil || last.upTo != upTo {
		c.failed.Store(&logFailure{upTo, time.Now()})
		c.refused()
		return err
	}
	if time.Since(last.at) < failedFor {
		return err
	}
	return nil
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
	// A flush commits first. So after a failure it fails too and drops the turn's messages, which
	// must not leave with a later turn.
	failed := c.judge(err) != nil
	c.flush()
	return !failed
}

// OnCommitted reports whether replies may leave. If not, it calls fn once when that is known: with
// nil when they may leave, with an error when they may be wrong.
func (c *committer) OnCommitted(fn func(error)) bool {
	committed, err := c.db.CommitAsync(func(err error) { fn(c.judge(err)) })
	if committed {
		return true
	}
	if err == nil {
		return false
	}
	if err = c.judge(err); err != nil {
		fn(err)
		return false
	}
	return true
}

// SyncLog waits until the disk has all that the node has stored, whatever storage.fsync says.
func (n *Node) SyncLog() error { return engine.Error(n.db.Sync()) }
