package txn

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// commitMargin is the least time that each claim must have left when a commit on several nodes begins.
const commitMargin = 80 * time.Millisecond

// detached is a transaction on a goroutine of its own. It claims its keys, and may wait for the disk and
// for other nodes.
type detached struct {
	*txn
	run // the present one, or the last

	// These fields carry the results of earlier runs.
	tokens      []ring.Token // of the keys that are claimed before a run
	leases      leasing
	boldness    boldness
	refusing    []ring.NodeID // nodes whose disks refuse writes
	refusal     error         // the reason of the last of them
	probesFirst bool          // see probeAll
	hasProbed   bool          // a run has waited for a probe at this node
	gaveWay     bool          // a run has ended with message.ErrGaveWay
	hasMetPause bool          // of another transaction, or of a snapshot
	flushed     bool          // a run has flushed a database
	lastRun     bool          // another run would reply differently: one has read and flushed a database, or has replied
	ran         time.Duration // of all runs, without the wait for probes
	excused     time.Duration // that has not counted towards the timeout
	expiry      expiryWait
	listingNeeds

	// These hold for all runs.
	mayGuess bool          // further steps may follow each one: the program is a script, a group or a strict pop
	anyCopy  bool          // see trustAnyCopy
	place    place         // among the large transactions of its partition
	signs    *progress.Run // nil for a client of this node
}

// detach continues the transaction on a goroutine of its own.
func (t *txn) detach() {
	t.job.Keep()
	t.c.node.Metrics.TransactionWaits.Add(1)
	d := &detached{txn: t}
	open := &t.c.open
	open.Add(1)
	finish := func(err error) { t.finish(err); open.Add(-1) }
	if t.slow = d; !t.c.node.Tasks.Go(t.job.Size(), func() { finish(d.runAll()) }) {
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
	if d.c.node.HasHandedOver(time.Since(d.job.Cmd.Began)) { // while it was in a group
		d.allowForHandover()
	}
	if !d.job.HasLocalClient() && d.signs == nil { // else this is a redo
		d.signs = d.c.node.Progress.Keep(d.job.Sender(), d.job.To.Deadline)
		defer d.signs.Stop()
	}
	open, readOnly := d.programs.Keys(d.job.Cmd.Args, func(db uint8, key []byte) { d.tokens = append(d.tokens, ring.TokenOf(db, key)) })
	if open && d.reread(readOnly) {
		return nil
	}
	if d.anyCopy = readOnly && (d.job.To.Levels.W == op.One || d.job.To.Levels.W == op.LocalOne); open {
		d.leases.mayBeEndless, d.mayGuess, d.boldness = true, true, guessHeld
		defer func() { d.c.node.Metrics.SpreadScripts.Add(uint64(min(d.awaySteps, 1))) }()
	}
	if !open && !d.routed && len(d.tokens) == 1 {
		// A blocking pop has no second key to wait for. A strict one guesses, so that its signature travels with it.
		d.boldness, d.mayGuess = guessFree, d.job.To.Levels.Mode == op.Strict
	}
	err = d.runUntilDecided()
	d.leaveRoom(err)
	return err
}

// runUntilDecided carries out planNextRun.
func (d *detached) runUntilDecided() error {
	began, isStarved := d.c.node.Uptime(), false
	defer func() {
		if isStarved {
			d.c.starved.remove(d)
		}
	}()
	for number := 1; ; number++ {
		if d.belongsElsewhere() || d.needsLeader {
			return message.ErrMoved
		}
		// Such a run could not commit, or would come after what the client has written since.
		if d.isUnwanted() {
			return message.ErrExpired
		}
		runBegan := time.Now()
		run := d.runOnce(number)
		if run.err == message.ErrMoved && !isStarved && time.Since(d.job.Cmd.Began) > starvedAfter {
			isStarved = true
			d.c.starved.add(d)
		}
		switch next, outcome := planNextRun(run); next {
		case noRun:
			return outcome
		case redoRun:
			return d.redo()
		case runAtOnce:
		case runAfterTick:
			d.sleep(inflight.Tick)
		case runAfterRing:
			if d.sleep(inflight.RingWait); d.c.node.HasRefusedHeldSince(int64(began)) {
				return op.ErrNoQuorum
			}
		case runAfterLull:
			d.awaitLull()
		case runAfterPause:
			d.awaitPause()
		case runAfterFlush:
			d.awaitFlush()
		case runAfterExpiry:
			d.awaitExpiry(runBegan)
		case runInRoom:
			if !d.awaitRoom() {
				return op.ErrContended
			}
		}
	}
}

func (d *detached) sleep(length time.Duration) {
	d.c.node.Options.EndTurn()
	time.Sleep(length)
}

// runOnce runs the transaction once, and notes what it shows for the next one.
func (d *detached) runOnce(number int) endedRun {
	v, refusing, ran := d.c.node.View(), len(d.refusing), d.ran
	neededPause := d.needsPause
	err := d.attempt(v)
	if err == nil {
		return endedRun{isLast: true}
	}
	d.dropPlaces()
	isRaised := err == message.ErrStrict
	if isRaised {
		d.job.RaiseToStrict()
		err = message.ErrConflict
	}
	knowsMore := err == message.ErrConflict && (d.learn() || d.needsPause != neededPause || isRaised)
	hasLearnt := knowsMore && number < maxRuns
	hasMetFailure := isVoid(err) && !isConflict(err)
	if hasLearnt {
		d.excuse(d.ran - ran)
	} else if hasMetFailure && d.leases.mayBeEndless && number < minRuns {
		d.excuse(d.computed)
	}
	if err == message.ErrMoved || isVoid(err) && d.c.node.HasHandedOver(d.job.To.Levels.Timeout) {
		d.allowForHandover()
	}
	if !d.routed && message.IsDiskRefusal(err) && len(d.refusing) == refusing {
		d.refusedBy(v.Self, err)
	}
	if isConflict(err) {
		d.gaveWay = d.gaveWay || err == message.ErrGaveWay
		d.c.node.Metrics.TransactionConflicts.Add(1)
	}
	isOver := d.job.To.Deadline.IsOverBy(time.Now(), quorum.RoundTrips*d.local.roundTrip)
	return endedRun{
		err: err, number: number, isLast: d.lastRun, isLate: isOver || d.Context().Err() != nil, hasLearnt: hasLearnt,
		refusal: d.refusal, newRefusal: len(d.refusing) > refusing, hasElections: d.c.node.HasElections(), isShared: d.local.isShared,
	}
}

// learn draws the consequences from a run that has ended in a conflict. It reports whether the next run has more
// keys, more time or fewer guesses.
func (d *detached) learn() bool {
	wasFree, claimed := d.boldness == guessFree, len(d.tokens)
	d.boldness = min(d.boldness, guessHeld)
	used := slices.AppendSeq(d.missed, maps.Keys(d.away))
	for _, k := range d.local.keys {
		used = append(used, k.key.Token)
	}
	if d.tokens = sortedSet(append(d.tokens, used...)); len(d.tokens) > op.MaxTxnKeys {
		d.tokens = used // each run may use other keys
	}
	hasMoreTime := d.needed >= 0 && d.leases.allow(d.needed)
	guessesLess := wasFree || d.wrong
	return hasMoreTime || guessesLess || len(d.tokens) > claimed
}

func sortedSet[T cmp.Ordered](all []T) []T {
	slices.Sort(all)
	return slices.Compact(all)
}

// excuse takes time that no failure has cost out of the timeout.
func (d *detached) excuse(spent time.Duration) {
	d.excused += spent
	d.job.Excuse(spent)
}

func (d *detached) allowForHandover() {
	d.c.node.AllowHandover(&d.job.To.Deadline, d.job.To.Levels.Timeout)
}

// refusedBy notes a node whose disk refuses writes. Later runs take the next replica.
func (d *detached) refusedBy(node ring.NodeID, err error) {
	if !slices.Contains(d.refusing, node) {
		d.refusing, d.refusal = append(d.refusing, node), err
	}
}

// attempt claims the keys, runs the program once and commits it.
func (d *detached) attempt(v *quorum.View) error {
	if d.takeImage != nil && !d.needsPause && d.c.logs.HasOneLog(v) {
		return d.attemptOnImage(v)
	}
	began := time.Now()
	lease := d.leases.lease(began.Sub(d.job.Cmd.Began))
	if d.reset(v, began, lease); d.leases.mayBeEndless {
		d.local.claim.NoteScript()
	}
	d.run = d.newRun(lease)
	if d.leases.hold > 0 {
		d.prolonger = d.c.startProlonger(d.local.claim, d.id.Number)
	}
	defer d.endBranches()
	if err := d.claim(); err != nil {
		return err
	}
	d.excuse(time.Since(began))
	if d.c.node.HasHandedOver(time.Since(began)) {
		d.allowForHandover()
	}
	if d.belongsElsewhere() || d.hasOtherPrimaries() {
		return message.ErrMoved
	}
	if waited := time.Since(began); d.lease <= writes.ScriptLease && waited > minLease && len(d.remotes) == 0 {
		// Writes behind this script may have waited as long as it has.
		d.lease = max(d.lease-waited, minLease)
		d.local.claim.Extend(d.lease)
	}
	if d.runProgram(); d.err != nil {
		d.raiseIfContended()
		return d.err
	}
	if err := d.prepareSeals(); err != nil {
		return err
	}
	if err := d.takePlaces(); err != nil {
		return err
	}
	if d.hasMetFlush() {
		return errFlush
	}
	s := d.shape()
	if !d.aborted && !d.flushed {
		if err := d.checkListings(s.effect != noEffect && !s.discarded); err != nil {
			return err
		}
	}
	return d.commitUnlessPaused(s)
}

// runProgram runs the program once, and checks its guesses.
func (d *detached) runProgram() {
	began, before := time.Now(), d.ran
	d.prolonger.endAfter(d.leases.hold)
	d.txn.run()
	d.computed += time.Since(began)
	hasEnded := d.err == nil && !d.discarded // a script that was stopped may be endless
	d.settleGuesses()
	d.ran += time.Since(began)
	hasLapsed := d.ran-before > d.lease || len(d.local.keys) > 0 && d.local.claim.Left() == 0
	// Without its claims a run can be cut short, because a collection changes while it is read.
	isCutShort := d.err != nil && !d.wrong && hasLapsed
	if hasEnded || isCutShort {
		d.needed = d.ran - before
	}
}

func (d *detached) endBranches() {
	d.prolonger.stop()
	d.prolonger = nil
	d.endGuesses()
	d.local.end()
	d.local.releaseChanges(allWaves)
	for _, r := range d.remotes {
		r.release()
	}
	d.remotes = nil
	if d.pause != nil {
		d.pause.Close()
	}
}

// claim claims the keys node after node, in the order of their ids. A run waits for no other claims, so
// there is no deadlock, even if nodes disagree about soft primaries.
func (d *detached) claim() error {
	if d.tokens = sortedSet(d.tokens); len(d.tokens) > op.MaxTxnKeys {
		return op.TooLargeError(d.isStrict)
	}
	byNode := make(map[ring.NodeID][]ring.Token)
	for _, token := range d.tokens {
		node, err := d.primaryOf(d.local.v.Ring.PartitionOf(token))
		if err != nil {
			return err
		}
		byNode[node] = append(byNode[node], token)
	}
	isOneBranch := len(byNode) == 1 && d.job.To.Levels.Mode == op.Strict
	switch {
	case d.anyCopy && !d.isLogged():
		d.local.trust = trustAnyCopy
	case (d.isStrict || isOneBranch) && !d.probesFirst:
		d.local.trust = trustLeader
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		if d.boldness == guessFree && node != d.c.node.Options.Self {
			continue
		}
		left, err := d.claimAt(node, byNode[node])
		if err != nil {
			return err
		}
		if left <= 0 && d.lease <= writes.ScriptLease { // evicted; other commands have waited long enough
			d.lease = minLease
		}
	}
	return nil
}

// claimAt claims the keys of one node, and returns how long the claim lasts.
func (d *detached) claimAt(node ring.NodeID, tokens []ring.Token) (time.Duration, error) {
	if node != d.c.node.Options.Self {
		r := d.remoteAt(node)
		r.part = d.local.v.Ring.PartitionOf(tokens[0])
		err := r.claim(tokens)
		return time.Until(r.until), err
	}
	l := d.local.claim
	l.SetLease(d.lease)
	err := d.local.awaitKeys(tokens)
	return l.Left(), err
}

// remoteAt returns the branch at another node.
func (d *detached) remoteAt(node ring.NodeID) *remote {
	for _, r := range d.remotes {
		if r.node == node {
			return r
		}
	}
	r := newRemote(d, node)
	d.prolonger.add(node)
	d.remotes = append(d.remotes, r)
	return r
}

// do runs steps at the soft primaries of their keys, at all of them at the same time.
func (d *detached) do(steps []op.Step) error {
	if d.image != nil {
		return d.readImage(steps)
	}
	if d.local.timedAt == 0 {
		d.beginTime()
	}
	d.noteOrder(steps)
	guesses := d.guesser != nil
	if guesses && !d.defers {
		d.fetchIfLacking(steps)
	}
	var here []*op.Step
	for i := range steps {
		s := &steps[i]
		if s.Needs == op.AllFound && d.skipped {
			return d.refute(askEach)
		}
		if d.flushWatch.note(s.DB); d.local.moves {
			d.noteMove(s)
		}
		token := ring.TokenOf(s.DB, s.Key)
		partition := d.local.v.Ring.PartitionOf(token)
		node, err := d.primaryOf(partition)
		if err != nil {
			return err
		}
		if d.noteStep(partition, token); node != d.c.node.Options.Self {
			r := d.remoteAt(node)
			r.part = partition
			d.sendLater(r, s, token)
		} else if !guesses || len(here) > 0 || !d.postpone(s, token) {
			here = append(here, s)
		}
	}
	if branches := len(d.remotes) + min(len(here)+len(d.postponed)+len(d.local.keys), 1); branches > 1 && !d.isStrict {
		if err := d.probeAll(); err != nil {
			d.claimNext(steps)
			return err
		}
	}
	d.stepped = true
	err := d.exchange(here, len(here) > 0)
	if err == message.ErrConflict {
		d.claimNext(steps)
	}
	return err
}

// primaryOf returns the same node for a partition throughout a run, because that node has the working
// copies.
func (d *detached) primaryOf(partition ring.Partition) (node ring.NodeID, err error) {
	if node = d.primaries[partition]; node != 0 {
		return node, nil
	}
	node, err = d.choosePrimary(partition)
	d.primaries[partition] = node
	return node, err
}

func (d *detached) choosePrimary(partition ring.Partition) (node ring.NodeID, err error) {
	node, err = d.txn.primaryOf(partition)
	if v := d.local.v; err == nil && (node != v.Firsts[partition] || d.gaveWay) {
		node = d.besideLead(v, partition, node)
	}
	return node, err
}

// hasOtherPrimaries reports whether the soft primaries have changed during the wait for the claims. A queue of
// runs with old and new ones would send the lead to and fro.
func (d *detached) hasOtherPrimaries() bool {
	for partition, chosen := range d.primaries {
		if node, _ := d.choosePrimary(partition); node != chosen {
			return true
		}
	}
	return false
}

// besideLead returns the node that takes the place of a soft primary which would have to fight for the lead.
// Nodes may disagree about the soft primary, and a probe cannot go to the lead as a write does.
func (d *detached) besideLead(v *quorum.View, partition ring.Partition, primary ring.NodeID) ring.NodeID {
	l := d.job.To.Levels.W
	pos, first := d.c.node.LeadHolder(v, partition, l), d.c.node.AgreedFirst(v, partition, l)
	_, leads := d.c.node.Owner.Lead(v.LeadOf(partition, l))
	holderIsUnknown := pos < 0 && (!leads || v.Local[partition] < 0)
	if holderIsUnknown && d.gaveWay && d.c.node.CanRun(v, partition, first, l) {
		pos = first // it comes first in every contest
	}
	isBetter := pos >= 0 && (d.gaveWay || pos < v.ReplicaPosition(partition, primary))
	if isBetter && !slices.Contains(d.refusing, v.IDAt(partition, pos)) {
		return v.IDAt(partition, pos)
	}
	return primary
}
