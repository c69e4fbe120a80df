package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// minRuns is how often a transaction runs before conflicts end it, even if one run takes all its time.
const minRuns = 3

// detached is a transaction on a goroutine of its own. It claims its keys, and may wait for the disk and
// for other nodes.
type detached struct {
	*txn
	tokens   []ring.Token  // of the keys that are claimed before a run
	lease    time.Duration // of these claims
	anyCopy  bool          // see branchState
	refusing []ring.NodeID // nodes whose disks refuse writes
	refusal  error         // the reason of the last of them
	remotes  []*remote     // the branches of this run at other nodes
	last     ring.NodeID   // the node that commits last in this run, or 0
	wary     bool          // see probeAll
	stepped  bool          // this run has had steps
	direct   bool          // a run has ended with errNoJournal
	gaveWay  bool          // a run has ended with errRefused
	flushed  bool          // a run has flushed a database
	lastRun  bool          // and has read it before, so that another run would reply differently
	ran      time.Duration // of all runs, without the wait for probes
	allowed  allowance
	pulse    *pulse // nil for a client of this node

	primaries map[ring.Partition]ring.NodeID // of this run
	order     eventOrder                     // of this run
	redoing                                  // of this run
	runVotes                                 // of this run
}

// detach continues the transaction on a goroutine of its own.
func (t *txn) detach() {
	t.w.Keep()
	t.c.Metrics.TransactionWaits.Add(1)
	d := &detached{txn: t, lease: commitLease}
	open := &t.c.txns.open
	open.Add(1)
	finish := func(err error) { t.finish(err); open.Add(-1) }
	if t.slow = d; !t.c.spawn(t.w.Size(), func() { finish(d.runAll()) }) {
		finish(op.ErrOverloaded)
	}
}

// runAll runs the program until a run is committed, or no further one can be.
func (d *detached) runAll() (err error) {
	defer func() {
		if d.flushed && (err != nil || d.discarded) {
			err = op.ErrTimeout // other errors say that nothing has changed
		}
	}()
	if d.c.hasHandedOver(time.Since(d.w.began)) { // while it was in a line
		d.allowForHandover()
	}
	if d.w.req == nil {
		d.pulse = d.c.startPulse(d.w.origin, d.w.originID, d.w.deadline)
		defer d.pulse.stop()
	}
	open, readOnly := d.programs.Keys(d.w.args, func(db uint8, key []byte) { d.tokens = append(d.tokens, ring.TokenOf(db, key)) })
	if d.anyCopy = readOnly && (d.w.levels.W == op.One || d.w.levels.W == op.LocalOne); open {
		d.lease = scriptLease
	}
	refusals := d.c.reachWaiters.refusals.Load()
	for runs := 1; ; runs++ {
		v, refusing := d.c.view.Load(), len(d.refusing)
		if d.belongsElsewhere() {
			return errMoved
		}
		err := d.attempt(v)
		if err == errMoved || isVoid(err) && d.c.hasHandedOver(d.w.levels.Timeout) {
			d.allowForHandover()
		}
		if !d.routed && mayGoOn(err) && len(d.refusing) == refusing {
			d.refusedBy(v.self, err)
		}
		late := time.Since(d.w.deadline) > roundTrips*d.local.roundTrip || d.Context().Err() != nil
		switch {
		case d.lastRun:
			return err
		case err == op.ErrTimeout:
			return d.redo()
		case err == errConflict, err == errRefused:
			d.gaveWay = d.gaveWay || err == errRefused
			if d.c.Metrics.TransactionConflicts.Add(1); late && runs >= minRuns {
				return op.ErrContended
			}
		case mayGoOn(err) && len(d.refusing) > refusing:
		case d.refusal != nil && (err == errMoved || err == op.ErrNoQuorum):
			return d.refusal
		case err != errMoved && err != errUndecided && err != errPeerLost:
			return err
		case !late:
			d.c.o.EndTurn()
			if time.Sleep(ringWait); d.c.reachWaiters.refusals.Load() != refusals {
				return op.ErrNoQuorum
			}
		case err == errMoved:
			return op.ErrChanging
		default:
			return op.ErrNoQuorum
		}
	}
}

func (d *detached) allowForHandover() { d.allowed.extend(&d.w.deadline, d.w.levels.Timeout) }

// refusedBy notes a node whose disk refuses writes. Later runs take the next replica.
func (d *detached) refusedBy(node ring.NodeID, err error) {
	if !slices.Contains(d.refusing, node) {
		d.refusing, d.refusal = append(d.refusing, node), err
	}
}

// attempt claims the keys, runs the program once and commits it.
func (d *detached) attempt(v *view) error {
	began := time.Now()
	d.reset(v, began, d.lease)
	d.primaries, d.local.anyCopy, d.last = make(map[ring.Partition]ring.NodeID), d.anyCopy, 0
	d.redoing, d.order, d.stepped = redoing{}, eventOrder{}, false
	d.beginVotes(v)
	defer d.endBranches()
	if err := d.claim(); err != nil {
		return err
	}
	if d.c.hasHandedOver(time.Since(began)) {
		d.allowForHandover()
	}
	if d.belongsElsewhere() || d.hasOtherPrimaries() {
		return errMoved
	}
	if waited := time.Since(began); d.lease == scriptLease && waited > minLease && len(d.remotes) == 0 {
		// Writes behind this script may have waited as long as it has.
		d.local.claim.extend(max(scriptLease-waited, minLease))
	}
	began = time.Now()
	if d.run(); d.lease != commitLease {
		if d.lease = scriptLease; d.err == nil && time.Since(began) < scriptLease {
			d.lease = rerunLease
		}
	}
	d.ran += time.Since(began)
	if d.err == nil && d.discarded {
		return d.probeAll() // nothing else confirms what it has read
	} else if d.err != nil {
		return d.err
	}
	if d.pulse.missed() || d.c.isAbandoned(d.w.sending) {
		return op.ErrTimeout
	}
	if d.isOverdue() {
		return op.ErrContended
	}
	if d.needsJournal() {
		return d.commitByJournal()
	}
	if len(d.remotes) == 0 && d.local.commitsInOrder() {
		return d.local.commitInOrder()
	}
	if len(d.remotes) == 0 {
		return d.local.commit(d.shortcut(), false)
	}
	if err := d.prepare(); err != nil {
		return err
	}
	return d.commitAll()
}

func (d *detached) endBranches() {
	d.local.end()
	d.local.releaseChanges(allRounds)
	for _, r := range d.remotes {
		r.release()
	}
	d.remotes = nil
}

// claim claims the keys node after node, in the order of their ids. A run waits for no other claims, so
// there is no deadlock, even if nodes disagree about soft primaries.
func (d *detached) claim() error {
	slices.Sort(d.tokens)
	if d.tokens = slices.Compact(d.tokens); len(d.tokens) > op.MaxTxnKeys {
		return op.ErrTxnTooLarge
	}
	byNode := make(map[ring.NodeID][]ring.Token)
	for _, token := range d.tokens {
		node, err := d.primaryOf(d.local.v.ring.PartitionOf(token))
		if err != nil {
			return err
		}
		byNode[node] = append(byNode[node], token)
	}
	isOneBranch := len(byNode) == 1 && d.w.levels.Mode == op.Strict
	d.local.sole = (d.isStrict || isOneBranch) && !d.wary
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		left, err := d.claimAt(node, byNode[node])
		if err != nil {
			return err
		}
		if left <= 0 && d.lease == scriptLease { // evicted; other commands have waited long enough
			d.lease = minLease
		}
	}
	return nil
}

// claimAt claims the keys of one node, and returns how long the claim lasts.
func (d *detached) claimAt(node ring.NodeID, tokens []ring.Token) (time.Duration, error) {
	if node != d.c.o.Self {
		r := d.remoteAt(node)
		err := r.claim(tokens)
		return time.Until(r.until), err
	}
	l := d.local.claim
	l.lease = d.lease
	err := l.await(tokens, d.local.timeout())
	return l.left(), err
}

// remoteAt returns the branch at another node.
func (d *detached) remoteAt(node ring.NodeID) *remote {
	for _, r := range d.remotes {
		if r.node == node {
			return r
		}
	}
	r := newRemote(d, node)
	d.remotes = append(d.remotes, r)
	return r
}

// do runs steps at the soft primaries of their keys, at all of them at the same time.
func (d *detached) do(steps []op.Step) error {
	var here []*op.Step
	for i := range steps {
		s := &steps[i]
		token := ring.TokenOf(s.DB, s.Key)
		part := d.local.v.ring.PartitionOf(token)
		node, err := d.primaryOf(part)
		if err != nil {
			return err
		}
		if d.noteStep(part, token); node == d.c.o.Self {
			here = append(here, s)
		} else {
			r := d.remoteAt(node)
			r.steps = append(r.steps, s)
		}
	}
	if branches := len(d.remotes) + min(len(here)+len(d.local.keys), 1); branches > 1 && !d.isStrict {
		if err := d.probeAll(); err != nil {
			d.claimNext(steps)
			return err
		}
	}
	d.stepped = true
	for _, r := range d.remotes {
		r.sendSteps()
	}
	if len(here) < len(steps) {
		d.c.o.EndTurn()
	}
	err := d.local.runClaimed(here)
	for _, r := range d.remotes {
		err = cmp.Or(err, r.awaitSteps())
	}
	if err == nil {
		d.noteOrder(steps)
	}
	if err == errConflict {
		d.claimNext(steps)
	}
	return err
}

// claimNext makes the next run wait for the keys of some steps.
func (d *detached) claimNext(steps []op.Step) {
	for i := range steps {
		d.tokens = append(d.tokens, ring.TokenOf(steps[i].DB, steps[i].Key))
	}
}

// primaryOf returns the same node for a partition throughout a run, because that node has the working
// copies.
func (d *detached) primaryOf(part ring.Partition) (node ring.NodeID, err error) {
	if node = d.primaries[part]; node != 0 {
		return node, nil
	}
	node, err = d.choosePrimary(part)
	d.primaries[part] = node
	return node, err
}

func (d *detached) choosePrimary(part ring.Partition) (node ring.NodeID, err error) {
	node, err = d.txn.primaryOf(part)
	if v := d.local.v; err == nil && (node != v.firsts[part] || d.gaveWay) {
		node = d.besideLead(v, part, node)
	}
	return node, err
}

// hasOtherPrimaries reports whether the soft primaries have changed during the wait for the claims. A queue of
// runs with old and new ones would send the lead to and fro.
func (d *detached) hasOtherPrimaries() bool {
	for part, chosen := range d.primaries {
		if node, _ := d.choosePrimary(part); node != chosen {
			return true
		}
	}
	return false
}

// besideLead returns the node that takes the place of a soft primary which would have to fight for the lead.
// Nodes may disagree about the soft primary, and a probe cannot go to the lead as a write does.
func (d *detached) besideLead(v *view, part ring.Partition, primary ring.NodeID) ring.NodeID {
	pos := d.c.holderOf(v, part, d.w.levels.W)
	_, leads := d.c.own.Lead(part)
	holderIsUnknown := pos < 0 && (!leads || v.local[part] < 0)
	if holderIsUnknown && d.gaveWay && d.c.canRun(v, part, 0, d.w.levels.W) {
		pos = 0 // it comes first in every contest
	}
	isBetter := pos >= 0 && (d.gaveWay || pos < v.replicaPosition(part, primary))
	if isBetter && !slices.Contains(d.refusing, v.idAt(part, pos)) {
		return v.idAt(part, pos)
	}
	return primary
}

// prepare makes sure that all branches can commit, as far as this node can know. Unless a claim is about
// to end, that takes no message.
func (d *detached) prepare() error {
	if err := d.local.refusal(); err != nil {
		return err
	}
	if err := d.local.renew(); err != nil {
		return err
	}
	rtt := d.local.roundTrip
	if slices.ContainsFunc(d.remotes, func(r *remote) bool { return time.Until(r.until) < max(d.lease, scriptLease)*2/3+3*rtt }) {
		for _, r := range d.remotes {
			r.send(branchRenew, nil)
		}
		d.c.o.EndTurn()
		for _, r := range d.remotes {
			if _, err := r.await(); err != nil {
				return err
			}
		}
	}
	for _, r := range d.remotes {
		if r.broken.Load() {
			return errPeerLost
		}
		if time.Until(r.until) < commitMargin+rtt {
			return errConflict
		}
	}
	if d.local.claim.left() < commitMargin {
		return errConflict
	}
	return nil
}

// commitAll commits all branches. If one of them fails, the error is ErrTimeout, unless none has stored
// anything.
func (d *detached) commitAll() error {
	if d.last == d.c.o.Self && !d.local.claim.pin() {
		return errConflict
	}
	d.local.held = d.holdsEvents()
	stored, err := d.commitRound(false)
	if err == nil && d.last != 0 {
		var also bool
		also, err = d.commitRound(true)
		stored = stored || also
	}
	if err != nil && stored {
		return op.ErrTimeout
	}
	if err == nil && d.local.held {
		d.reportInOrder()
	}
	return err
}

// commitRound commits the branch at d.last, or all others at the same time. stored says that one of them
// may have stored effects.
func (d *detached) commitRound(last bool) (stored bool, failure error) {
	isDue := func(node ring.NodeID) bool { return (node == d.last) == last }
	method := uint8(branchCommit)
	if d.local.held {
		method = branchCommitHeld
	}
	for _, r := range d.remotes {
		if isDue(r.node) {
			r.send(method, nil)
		}
	}
	if isDue(d.c.o.Self) {
		failure = d.local.commit(nil, true)
		stored = d.noteCommit(d.c.o.Self, failure) && d.local.wrote
	} else {
		d.c.o.EndTurn()
	}
	for _, r := range d.remotes {
		if isDue(r.node) {
			_, err := r.await()
			stored = d.noteCommit(r.node, err) && r.wrote || stored
			failure = cmp.Or(failure, err)
		}
	}
	return stored, failure
}
