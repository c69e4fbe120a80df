package txn

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/guess"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
	"kvstore/storage/recycle"
)

// The methods of wire.Branch. The first request opens the branch, and an error ends it. The bodies are
//
//	request  its number, from 1 ‖ the lease in microseconds ‖ trust ‖ payload
//	answer   that number ‖ microseconds from its arrival to the end of the claim ‖ effect ‖ payload
const (
	branchClaim   = 1 // tokens, 8 bytes each: waits for the keys
	branchRun     = 2 // steps; the answer has their results
	branchRenew   = 3 // see branch.renew
	branchCommit  = 4 // client ‖ request, see Writer: stores and replicates the effects, and ends the branch
	branchRelease = 5 // ends the branch; has no answer
	branchForget  = 6 // 1 + the database that was flushed, 0 for all

	// 7 belongs to old releases, 32 is reread.Method, 33 is wire.WithdrawMethod, and 34 is logged.CatchUpMethod.

	branchCommitHeld = 8 // branchCommit, but the branch stays and holds its events; see change_order.go
	branchReport     = 9 // a wave: reports the events up to it

	// After a vote, the two commits apply the entries.
	branchVote        = 10 // all partitions of the run: adds the entries, and has a majority store them
	branchCommitAlone = 11 // branchCommit by journal, for the only branch of a run
	branchJournal     = 12 // opens no branch; see journal_finish.go
	branchForgetRun   = 13 // neither does this

	branchProlong   = 16 // has no body and no answer, and may come during another request; see prolonger
	branchRunTagged = 17 // branchRun, with a stepTag before each step

	branchTakePlace  = 18 // waits for the messages of earlier transactions; see publish.go
	branchLeavePlace = 19 // has no body and no answer, and may come after the end of the branch

	branchRunAt = 20 // the first steps: the instant of the run ‖ branchRun or branchRunTagged ‖ its payload

	branchWorking = 21 // opens no branch; see journal_work.go
	branchFlushed = 22 // neither does this; see journal_flush.go

	branchAbort = 23 // ends a logged branch, once all that it has read is committed
)

func isCommit(method uint8) bool { return endsBranch(method) || method == branchCommitHeld }

func endsBranch(method uint8) bool { return method == branchCommit || method == branchCommitAlone }

// trust returns the field of that name. In a commit, trustLeader says that the run has no other branch.
func (d *detached) trust(method uint8) trust {
	switch {
	case d.local.seals && (method == branchVote || method == branchCommitAlone):
		return trustPause
	case d.anyCopy || !isCommit(method):
		return d.local.trust
	case len(d.remotes) == 1 && len(d.local.keys) == 0:
		return trustLeader
	}
	return trustNothing
}

// remote is a branch at another node, as the node that runs the program sees it. It has at most one
// request under way.
type remote struct {
	d    *detached
	node ring.NodeID
	call inflight.Call // open for as long as the branch lives
	name uint64        // of the branch at the other node

	requests int
	rounds   int            // requests with steps
	sent     time.Time      // when the last request left
	timeout  time.Duration  // of that request, without a sign
	extra    time.Duration  // what its size adds
	part     ring.Partition // one that the branch uses
	until    time.Time      // the claim lasts at least so long
	effect   effect
	ended    bool
	method   uint8 // of the last request

	steps   []sentStep // that wait to be sent, or for their results
	unsent  []byte     // their encoding
	guessed int        // bytes of their guesses
	isDue   bool       // they are sent in the present call of Do
}

// sentStep is a step at another node. The program waits for its result, takes it later, or has a guess.
type sentStep struct {
	waits *op.Step
	later *[]byte // see op.Step
	guess guess.Guess
}

func newRemote(d *detached, node ring.NodeID) *remote {
	r := &remote{d: d, node: node, name: d.id.Number}
	r.call.Open(&d.c.node.Waiters, node, decodeBranchAnswer)
	return r
}

func (r *remote) wrote() bool { return r.effect != noEffect }

// send queues a request. await returns the error if that fails.
func (r *remote) send(method uint8, payload []byte) {
	d, l := r.d, r.d.job.To.Levels
	if by := d.job.Writer(); isCommit(method) {
		payload = binary.AppendUvarint(binary.AppendUvarint(nil, by.Client), by.Request)
	}
	r.requests++
	r.method = method
	r.sent, r.ended = time.Now(), endsBranch(method) || method == branchRelease
	r.extra = deadline.TransferTime(len(payload))
	r.timeout = deadline.ForAnswer(l.Timeout) + r.extra
	id := r.call.Expect(uint64(r.requests))
	body := message.AppendNumber(message.AppendNumber(make([]byte, 0, 32+len(payload)), r.requests), int(d.lease/time.Microsecond))
	if body = message.AppendNumber(body, int(d.trust(method))); method == branchRunAt {
		body = append(instant{d.instant, r.sent.Sub(d.local.now)}.append(body), d.stepsMethod())
	}
	m := &wire.Message{
		Kind: wire.Branch, Method: method, ID: id, Timeout: l.Timeout, Digest: r.name,
		Origin: uint64(d.client()), R: int16(l.R), W: int16(l.W), Mode: d.c.node.ModeOf(l), Body: pieces.Append(body, payload),
	}
	if d.local.isShared {
		m.Flags = wire.Shared
	}
	if d.local.reportsTo != 0 && isCommit(method) {
		m.Flags |= wire.ReportFlush
	}
	if l.Limit > 0 {
		m.Flags |= wire.Patient
	}
	d.c.node.Stamp(m, d.c.node.PeerIn(d.local.v, r.node), r.sent)
	switch {
	case len(payload) > op.MaxTxnBytes:
		r.call.Fail(op.ErrTxnTooLarge)
	case r.call.IsBroken() && method != branchRelease, d.c.node.Send(r.node, d.local.v, m) != nil:
		r.call.Fail(message.ErrPeerLost)
	}
}

// await returns the rest of the answer to the last request. It gives up on a silent node as early as a
// forwarded write does, which leaves time for another run. The caller has ended the turn.
func (r *remote) await() (codec.Reader, error) {
	node := r.d.c.node
	awaited := nodestate.Awaited{To: r.node, Partition: r.part, Since: r.sent.Add(r.extra), StoresNothing: storesNothing(r.method)}
	waits := node.Deadline(r.sent, r.timeout, r.d.local.levels.Limit)
	answer, err := r.call.Await(time.Until(r.sent.Add(min(r.timeout, liveness.PingEvery))), func() time.Duration {
		if !r.call.IsRunning() && !node.IsArriving(r.node) {
			return min(waits.Patience(time.Now()), node.Overdue(awaited))
		}
		waits.HeardSign(time.Now())
		node.Options.Ping(r.node)
		return 2 * deadline.Every
	})
	if message.IsDiskRefusal(err) {
		r.d.refusedBy(r.node, err)
	}
	body := codec.NewReader(answer)
	if err == nil {
		r.until = r.sent.Add(time.Duration(body.Uvarint()) * time.Microsecond)
		r.effect = effect(min(body.Uvarint(), uint64(strictEffect)))
	}
	return body, err
}

// storesNothing reports whether a request changes only the claim and the working copies of a branch.
func storesNothing(method uint8) bool {
	switch method {
	case branchClaim, branchRun, branchRunAt, branchRunTagged, branchRenew:
		return true
	}
	return false
}

// awaitAll waits for the answers of several branches, and returns the first error.
func awaitAll(remotes []*remote) (err error) {
	for _, r := range remotes {
		_, failure := r.await()
		err = cmp.Or(err, failure)
	}
	return err
}

// decodeBranchAnswer is an inflight.Decoder.
func decodeBranchAnswer(m *wire.Message) (number uint64, rest []byte, err error) {
	if m.Status != wire.OK {
		return 0, nil, message.BranchError(m)
	}
	body := codec.NewReader(m.Body)
	number = body.Uvarint()
	return number, body.Rest(), nil
}

// claim waits for keys.
func (r *remote) claim(tokens []ring.Token) error {
	payload := make([]byte, 0, 8*len(tokens))
	for _, t := range tokens {
		payload = binary.LittleEndian.AppendUint64(payload, uint64(t))
	}
	r.send(branchClaim, payload)
	r.d.c.node.Options.EndTurn()
	_, err := r.await()
	return err
}

// sendSteps sends the waiting steps if they are due, and reports that.
func (r *remote) sendSteps() bool {
	if !r.isDue {
		return false
	}
	if r.rounds++; r.rounds == 1 {
		r.send(branchRunAt, r.unsent)
	} else {
		r.send(r.d.stepsMethod(), r.unsent)
	}
	return true
}

func (d *detached) stepsMethod() uint8 {
	if d.tagsSteps {
		return branchRunTagged
	}
	return branchRun
}

// awaitSteps gives the steps that were sent their results, or compares these with the guesses.
func (r *remote) awaitSteps() error {
	if !r.isDue {
		return nil
	}
	steps := r.steps
	r.steps, r.unsent, r.guessed, r.isDue = steps[:0], nil, 0, false
	body, err := r.await()
	if err != nil {
		return err
	}
	for _, s := range steps {
		switch finding, reply := body.Uvarint(), body.Bytes(); {
		case body.Failed():
			return wire.ErrMalformed
		case s.waits != nil:
			s.waits.SetFinding(finding)
			s.waits.Out = recycle.Append(s.waits.Out, reply)
		case s.later != nil:
			*s.later = bytes.Clone(reply)
		case s.guess.Matches(finding != 0, reply):
			r.d.unchecked--
		case s.guess.IsExact():
			return r.d.refute(guessHeld)
		default:
			return r.d.refute(askEach)
		}
	}
	return nil
}

// release ends the branch, unless a commit has.
func (r *remote) release() {
	if !r.ended && r.requests > 0 {
		r.send(branchRelease, nil)
	}
	r.call.Close()
}

func appendPartitions(dst []byte, ps []ring.Partition) []byte {
	for _, p := range ps {
		dst = message.AppendNumber(dst, int(p))
	}
	return dst
}

// readPartitions reads the rest as partitions of a view.
func readPartitions(r *codec.Reader, v *quorum.View) (ps []ring.Partition) {
	for r.More() {
		p := r.Uvarint()
		if r.Failed() || p >= uint64(v.Ring.Q) {
			r.Fail()
			return nil
		}
		ps = append(ps, ring.Partition(p))
	}
	return ps
}

func appendBool(dst []byte, yes bool) []byte {
	if yes {
		return append(dst, 1)
	}
	return append(dst, 0)
}
