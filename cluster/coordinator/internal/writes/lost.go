package writes

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/repeat"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Retries is all that this package needs of package retry.
type Retries interface {
	// Take takes over the request of a write, unless it returns false. It must not block.
	Take(Lost) bool
}

// Lost is a named write of this node's client that a failure has ended. It has its own memory.
type Lost struct {
	Request *op.Request
	Name    lineage.Name
	Levels  op.Levels
	Home    replica.Key // the links of this key tell whether the write has run
	Key     []byte
	Args    [][]byte
	Reply   []byte // of a transaction whose program has run at this node
	Refusal error  // says that the write has not run, or is nil
}

// IsProvable reports whether an inquiry can complete a write at a level. It proves that a majority has an effect, so the
// level has to ask for just that.
func IsProvable(v *quorum.View, w op.Level) bool {
	isLocalQuorum := w == op.LocalQuorum && v.Ring.LocalPrimaries
	return w == op.Quorum || int(w) == v.Ring.EffectiveN()/2+1 || isLocalQuorum
}

// InquiryLevel returns the level of the inquiry after a write at a level. A write that needs less than a majority gets
// the inquiry of a quorum, so it is retried exactly when such a write would be.
func InquiryLevel(v *quorum.View, w op.Level) op.Level {
	switch {
	case w == op.LocalOne && v.Ring.LocalPrimaries:
		return op.LocalQuorum
	case w == op.LocalOne, w > 0 && !w.IsMajority(v.Ring.EffectiveN()):
		return op.Quorum
	}
	return w
}

// attemptOf names a write if it can be retried.
func (c *Coordinator) attemptOf(v *quorum.View, r *op.Request, l op.Levels, now time.Time) lineage.Attempt {
	n := v.Ring.EffectiveN()
	l = c.levelsOfRetry(v, l)
	isBelowQuorum := l.W.IsNearby() || l.W > 0 && !l.W.IsMajority(n)
	switch {
	case r.Rerun != nil:
		return lineage.Attempt{Rerun: r.Rerun}
	case n == 1, r.Op == lineage.Inquire:
	case IsProvable(v, InquiryLevel(v, l.W)) && mayRunTwice(r, l), isBelowQuorum && r.Op.HasContext:
		if at, err := c.node.Options.Clock.AfterAt(0, now); err == nil {
			return lineage.Attempt{Name: lineage.NewName(v.Self, at)}
		}
	}
	return lineage.Attempt{}
}

// levelsOfRetry returns the levels by which a write is retried. No mixed log knows one below a majority, whatever its mode.
func (c *Coordinator) levelsOfRetry(v *quorum.View, l op.Levels) op.Levels {
	if l.Mode == op.Strict && c.node.MixesKeys(v) && !c.logs.CoversLevels(v, l) {
		l.Mode = op.NoFallbacks
	}
	return l
}

// retry hands a client's write that has failed to package repeat or retry, and returns nil. Otherwise it returns the
// error of the request. The memory of w is borrowed.
func (c *Coordinator) retry(w Lost, v *quorum.View, d *deadline.Deadline, err error) error {
	if w.Refusal == nil && c.repeat(w.Request, w.Key, w.Args, v, err) {
		return nil
	}
	if w.Name.IsSet() && (w.Refusal != nil || c.needsInquiry(&w, d, err)) {
		isKeyless := w.Key == nil
		w.Levels = c.levelsOfRetry(v, w.Levels)
		_, w.Key, w.Args = inflight.Keep(nil, w.Key, slices.Clone(w.Args))
		if w.Home.Name, w.Reply = bytes.Clone(w.Home.Name), append([]byte(nil), w.Reply...); isKeyless {
			w.Key = nil
		}
		if c.retries.Take(w) {
			return nil
		}
	}
	if err == message.ErrLost && w.Request.Rerun == nil {
		return op.ErrTimeout
	}
	return err
}

// repeat offers a write that has failed by a view to package repeat. Package retry repeats its inquiries by itself.
func (c *Coordinator) repeat(r *op.Request, key []byte, args [][]byte, v *quorum.View, err error) bool {
	return r.Op != lineage.Inquire && c.repeats.Take(repeat.Failure{Request: r, Key: key, Args: args, Epoch: v.Epoch, Err: err})
}

// isFirstAttempt reports whether a request comes from a client. Package retry waits for its own, so it cannot take them.
func isFirstAttempt(r *op.Request) bool { return r.Rerun == nil && r.Op != lineage.Inquire }

// noteRefused marks a write that has not run, so that it is retried even if it could not run twice. Its new name
// only keeps the order of the refusals, which is that of the pipeline.
func (c *Coordinator) noteRefused(w *Lost, err error) {
	if at, clockErr := c.node.Options.Clock.Now(); clockErr == nil {
		w.Name, w.Refusal = lineage.NewName(c.node.Options.Self, at), err
	}
}

// needsInquiry reports whether a write is in doubt, and its client would wait for the truth. In the default mode, a
// timeout may also say that a concurrent write has won.
func (c *Coordinator) needsInquiry(w *Lost, d *deadline.Deadline, err error) bool {
	r, isStrict := w.Request, w.Levels.Mode == op.Strict
	switch {
	case !message.TraitsOf(err).Has(message.InDoubt), !isStrict && err != message.ErrLost:
		return false
	case r.Patience > 0, d.Left(time.Now()) > 0:
		return true
	case r.Levels.Timeout != 0:
		return false
	}
	return r.Op == op.Transaction || d.Patience(time.Now()) > 0 && !c.node.IsGone(r)
}

// retry is Coordinator.retry for the job of a client of this node.
func (j *Job) retry(err error) error {
	w := Lost{Request: j.req, Name: j.Cmd.Attempt.Name, Levels: j.To.Levels, Home: j.To.Key, Key: j.To.Key.Name, Args: j.Cmd.Args}
	if j.write == nil {
		w.Reply = j.call.Out
	}
	if j.home != nil {
		if w.Home, w.Key = *j.home, nil; w.Home.Name == nil { // no run has had an effect
			w.Name = lineage.Name{}
		}
	}
	if err == message.ErrExpired && j.awaitsClient() {
		j.c.noteRefused(&w, err)
	}
	return j.c.retry(w, j.To.View, &j.To.Deadline, err)
}

// awaitsClient reports whether a write that has not run is to wait until it is known whether its client has left.
func (j *Job) awaitsClient() bool {
	isUntouched := j.write != nil && !j.wrote && isFirstAttempt(j.req)
	return isUntouched && j.c.node.DoubtsClient(j.req)
}

// AppendSignature appends the signature of a named job that has its reply. Of a strict transaction only the last run can
// take effect. So a local client finds its reply in Lost.Reply, and no replica needs the values that it has read.
func (j *Job) AppendSignature(dst []byte) []byte {
	if j.write == nil && j.HasLocalClient() && j.To.Levels.Mode == op.Strict {
		return lineage.AppendBareSignature(dst, j.Cmd.Attempt.Name)
	}
	return lineage.AppendSignature(dst, j.Cmd.Attempt.Name, j.Reply())
}

// SetHome says which key the last run of a keyless transaction has signed.
func (j *Job) SetHome(db uint8, key []byte) {
	*j.home = replica.Key{Token: ring.TokenOf(db, key), DB: db, Name: append([]byte{}, key...)}
}

// Waive makes sure that a transaction is not retried. It may wait, unless the client is local. After an error the
// transaction must not take effect.
func (j *Job) Waive() error {
	if j.Cmd.Attempt.Name.IsSet() && !j.HasLocalClient() {
		ctx, cancel := context.WithTimeout(j.c.node.Tasks.Context(), j.To.Levels.Timeout)
		defer cancel()
		if j.c.node.Options.Lineage.AskWaiver(ctx, j.To.Origin, binary.BigEndian.AppendUint64(nil, j.To.OriginID)) != nil {
			return message.ErrLost
		}
	}
	j.Cmd.Attempt.Name = lineage.Name{}
	return nil
}

// ServeWaiver answers Job.Waive of another node. The request is the id of the write, in 8 bytes, big endian.
func (c *Coordinator) ServeWaiver(_ context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	r := codec.NewReader(request)
	id := r.Uint64()
	if f, ok := c.node.Waiters.Find(id).(*forwardOp); ok {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.id == id {
			f.way.attempt.Name = lineage.Name{}
			return nil, nil
		}
	}
	return nil, message.ErrLost
}

// mayRunTwice reports whether a first attempt that comes back after its retry does no harm.
func mayRunTwice(r *op.Request, l op.Levels) bool { return l.Mode == op.Strict || r.CanRepeat() }
