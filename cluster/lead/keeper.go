// Package lead gets the leads of partitions that a node's operations wait for, and gives up those
// that other nodes ask for.
//
// One replica of a partition has its lead at a time, and only that replica runs operations that
// depend on the value. While all replicas answer, it also runs the other writes. Package coordinator
// has the state of each lead and the reasons for leads. This package has the messages.
//
// # The life of a request
//
// The coordinator calls Keeper.Want when an operation needs a lead. The keeper asks all other
// replicas of the partition, together for all partitions that are wanted by then. Each replica
// answers once its own operations are stored. With all answers the keeper tells the coordinator
// (TakeLead), which runs what has waited.
//
// # Nodes that do not answer
//
// A node that is known to be away is not asked. A node that shows no sign of life for silence is
// not waited for: its clients' requests go to other nodes by then. So a node that finds that it did
// not run for notRun gives up all its leads (Keeper.Watch).
//
// All methods may be called concurrently.
package lead

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/call"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/hlc"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/transfer"
	"kvstore/cluster/work"
)

const (
	// maxRequests bounds the requests for leads that a node has under way. What is wanted meanwhile
	// goes into the next request.
	maxRequests = 16
	// within bounds one request.
	within = 5 * time.Second
	// again is the time after which a request that failed is sent again.
	again = 10 * time.Millisecond
	// contestWait is how long a request waits for leads that the asked node is getting itself. That node's
	// own request may wait for other leads of this one, so both could wait for ever.
	contestWait = 50 * time.Millisecond
	// silence is how long a node may show no sign of life before others stop waiting for it.
	silence = 500 * time.Millisecond
	// beat is how often a node checks that it runs.
	beat = 50 * time.Millisecond
	// beatAlone applies to the only member of a ring, whose leads no other node can take.
	beatAlone = silence / 2
	// notRun is the pause after which a node gives up its leads. It is shorter than silence, after
	// which other nodes take them.
	notRun = silence * 4 / 5
)

// Options configure a Keeper. All fields are required.
type Options struct {
	Self     ring.NodeID
	Ring     func() *ring.Ring
	Clock    *hlc.Clock
	Requests *coordinator.Coordinator
	// Silent returns for how long a node has shown no sign of life.
	Silent func(ring.NodeID) time.Duration
	// NewerRing is called when another node's ring has a higher epoch; see coordinator.EpochOf.
	NewerRing func(id ring.NodeID, epoch ring.Epoch)
	EndTurn   func()
	Calls     *call.Calls
	Work      *work.Group
}

// Keeper gets and gives up leads.
type Keeper struct {
	o    Options
	wake chan struct{} // holds a token when a partition is wanted

	mu sync.Mutex
	// wanted are the partitions whose leads this node needs; true once the others are being asked.
	// Guarded by mu.
	wanted map[ring.Partition]bool
	// asked is when other nodes last asked this node before it was connected to them. Guarded by mu.
	asked map[ring.NodeID]time.Time
}

// New returns a keeper and registers its handler.
func New(o Options) *Keeper {
	k := &Keeper{o: o, wake: make(chan struct{}, 1), wanted: make(map[ring.Partition]bool), asked: make(map[ring.NodeID]time.Time)}
	o.Calls.Handle(call.Lead, k.serve)
	return k
}

// Want has the keeper get the lead of a partition; see coordinator.Options.Lead.
func (k *Keeper) Want(p ring.Partition) {
	k.mu.Lock()
	_, known := k.wanted[p]
	if !known {
		k.wanted[p] = false
	}
	k.mu.Unlock()
	if !known {
		k.notify()
	}
}

func (k *Keeper) notify() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// take returns the partitions that are wanted and not being asked for. It adds those whose leads
// the node will want next, because a node mostly loses all its leads together.
func (k *Keeper) take(next []ring.Partition) (ps []ring.Partition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range next {
		if _, known := k.wanted[p]; !known {
			k.wanted[p] = false
		}
	}
	for p, asking := range k.wanted {
		if !asking {
			k.wanted[p] = true
			ps = append(ps, p)
		}
	}
	slices.Sort(ps)
	return ps
}

// retry has partitions asked for again.
func (k *Keeper) retry(ps []ring.Partition) {
	k.mu.Lock()
	for _, p := range ps {
		k.wanted[p] = false
	}
	k.mu.Unlock()
	k.notify()
}

// done forgets a partition. An operation that needs its lead later asks again.
func (k *Keeper) done(p ring.Partition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.wanted, p)
}

// Watch gives up the node's leads when the node did not run for a while. It returns when the node
// ends.
func (k *Keeper) Watch() {
	ticks := time.NewTimer(beat)
	defer ticks.Stop()
	for last := time.Now(); ; {
		wait := beat
		if r := k.o.Ring(); r != nil && len(r.Members) == 1 {
			wait = beatAlone
		}
		ticks.Reset(k.o.Work.UntilTick(wait))
		select {
		case <-k.o.Work.Done():
			return
		case <-ticks.C:
		}
		now := time.Now()
		if now.Sub(last)-(wait-beat) >= notRun {
			k.o.Requests.LoseLeads()
		}
		last = now
	}
}

// Run gets the leads that operations wait for. It returns when the node ends.
func (k *Keeper) Run() {
	slots := make(chan struct{}, maxRequests)
	for {
		select {
		case <-k.o.Work.Done():
			return
		case <-k.wake:
		}
		select {
		case <-k.o.Work.Done():
			return
		case slots <- struct{}{}:
		}
		ps := k.take(k.o.Requests.MissingLeads(nil))
		k.o.Work.Go(func() {
			defer func() { <-slots }()
			if failed := k.ask(ps); len(failed) > 0 {
				time.AfterFunc(again, func() { k.retry(failed) })
			}
		})
	}
}

// ask asks the other replicas of partitions for their leads once. It returns the partitions whose
// leads it did not get.
func (k *Keeper) ask(ps []ring.Partition) (failed []ring.Partition) {
	stamp, err := k.o.Clock.Now()
	if err != nil {
		return ps
	}
	r := k.o.Ring()
	rounds, others := make([]uint32, len(ps)), make([]answer, len(ps))
	asks := make(map[ring.NodeID][]int) // indexes of ps
	ps = slices.DeleteFunc(ps, func(p ring.Partition) bool {
		if transfer.Concerns(r, p, k.o.Self) {
			return false
		}
		k.done(p)
		k.o.Requests.CancelLead(p)
		return true
	})
	for i, p := range ps {
		rounds[i] = k.o.Requests.BeginLead(p, stamp)
		for _, id := range k.othersOf(r, p) {
			asks[id] = append(asks[id], i)
		}
	}
	var mu sync.Mutex // guards others
	var wg sync.WaitGroup
	for id, list := range asks {
		wg.Go(func() {
			of := make([]ring.Partition, len(list))
			for j, i := range list {
				of[j] = ps[i]
			}
			answers := k.askNode(id, request{stamp, coordinator.EpochOf(r), of})
			mu.Lock()
			defer mu.Unlock()
			for j, i := range list {
				others[i] = max(others[i], answers[j])
			}
		})
	}
	wg.Wait()
	now := k.o.Ring()
	for i, p := range ps {
		if others[i] == elsewhere || now != r && !slices.Equal(k.othersOf(now, p), k.othersOf(r, p)) {
			failed = append(failed, p)
			k.o.Requests.MissedLead(p)
			continue
		}
		k.done(p)
		if !k.o.Requests.TakeLead(p, rounds[i], others[i] == ran) {
			k.Want(p)
		}
	}
	return failed
}

// othersOf returns the nodes that may have the lead of a partition, without this one.
func (k *Keeper) othersOf(r *ring.Ring, p ring.Partition) (ids []ring.NodeID) {
	former := k.o.Requests.FormerReplicas(p)
	for i := range r.Members {
		m := &r.Members[i]
		if m.ID != k.o.Self && m.State != ring.Removed && (transfer.Concerns(r, p, m.ID) || slices.Contains(former, m.ID)) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// askNode asks one node until it has answered or need not be waited for. Of a node that does not
// answer it assumes that operations have run there, because the node may go on for a moment.
func (k *Keeper) askNode(id ring.NodeID, q request) []answer {
	silent := slices.Repeat([]answer{ran}, len(q.of))
	for repeated := false; k.awaitConnection(id); repeated = true {
		answers := make(chan []answer, 1)
		k.o.Work.Go(func() { answers <- k.askOnce(id, q) })
		for began := time.Now(); ; {
			select {
			case a := <-answers:
				if a != nil && repeated { // an earlier answer, which was lost, may have said that operations ran
					for i := range a {
						a[i] = max(a[i], ran)
					}
				}
				if a != nil {
					return a
				}
			case <-time.After(silence / 8):
				if now := time.Now(); now.Sub(began) < silence || k.o.Silent(id) < silence {
					continue
				}
				return silent // when the node runs again, it finds the request and gives up the lead
			}
			break
		}
		select {
		case <-k.o.Work.Done():
			return silent
		case <-time.After(again):
		}
	}
	return silent
}

// askOnce sends one request. It returns nil when the node has to be asked again.
func (k *Keeper) askOnce(id ring.NodeID, q request) []answer {
	ctx, cancel := context.WithTimeout(k.o.Work.Context(), within)
	defer cancel()
	b, err := k.o.Calls.Ask(ctx, id, call.Lead, q.append(nil))
	if err != nil || len(b) < 8+len(q.of) {
		return nil
	}
	if err := k.mergeBegun(ctx, b[8+len(q.of):]); err != nil {
		return nil
	}
	if epoch := ring.Epoch(binary.BigEndian.Uint64(b)); epoch > q.epoch {
		k.o.NewerRing(id, epoch)
	}
	return b[8 : 8+len(q.of)]
}

// mergeBegun merges what operations of another node have stored and not finished.
func (k *Keeper) mergeBegun(ctx context.Context, b []byte) error {
	merged, count := make(chan error, len(b)), 0
	for len(b) > 0 {
		var o begun
		var err error
		if o, b, err = decodeBegun(b); err != nil {
			return err
		}
		key := replica.Key{Token: ring.TokenOf(o.db, o.key), DB: o.db, Name: o.key}
		k.o.Requests.Merge(key, o.object, func(err error) { merged <- err })
		count++
	}
	k.o.EndTurn()
	for range count {
		select {
		case err := <-merged:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// awaitConnection waits for a connection with another node. It returns false when the node is known
// to be away. A node that has just asked this one runs, and its connection follows.
func (k *Keeper) awaitConnection(id ring.NodeID) bool {
	for !k.o.Calls.Connected(id) {
		k.mu.Lock()
		asked := k.asked[id]
		k.mu.Unlock()
		if k.o.Requests.ReachOf(id) == coordinator.Down && time.Since(asked) >= call.UpWithin || k.o.Work.Err() != nil {
			return false
		}
		time.Sleep(again)
	}
	return true
}

// serve gives up leads that another node asks for.
func (k *Keeper) serve(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	q, err := decodeRequest(body)
	if err != nil {
		return nil, err
	}
	connected := k.o.Calls.Connected(from)
	k.mu.Lock()
	if k.asked[from] = time.Now(); connected {
		delete(k.asked, from)
	}
	k.mu.Unlock()
	r := k.o.Ring()
	if r == nil {
		return nil, call.ErrNoRing
	}
	epoch := coordinator.EpochOf(r)
	if q.epoch > epoch {
		k.o.NewerRing(from, q.epoch)
	}
	out := make([]byte, 8+len(q.of))
	binary.BigEndian.PutUint64(out, uint64(epoch))
	var at []int // indexes of q.of
	var give []ring.Partition
	other, until := coordinator.LeadRequest{From: from, Stamp: q.stamp, Epoch: q.epoch}, time.Now().Add(contestWait)
	for i, p := range q.of {
		for k.o.Requests.Contests(p, other) && time.Now().Before(until) {
			time.Sleep(time.Millisecond)
		}
		if k.o.Requests.ChangedSince(p, q.epoch) || k.o.Requests.Contests(p, other) {
			out[8+i] = elsewhere
			continue
		}
		at, give = append(at, i), append(give, p)
	}
	hadRun, unfinished, err := k.o.Requests.GiveLead(ctx, other, give)
	if err != nil {
		return nil, err
	}
	for i, yes := range hadRun {
		if yes {
			out[8+at[i]] = ran
		}
	}
	for _, b := range unfinished {
		out = appendBegun(out, b)
	}
	return out, nil
}
