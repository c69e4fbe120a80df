// Package lead carries the requests for the leads of partitions, and their answers. It decides nothing:
// package owner says whom to ask and what to answer.
//
// Keeper.Run passes the event owner.Timer whenever it is due, and sends the requests that result. Each
// answer becomes the event owner.Answered, after the unfinished writes in it are merged.
//
// A node that is known to be away is not asked. A node that is lost (package liveness) is not
// waited for: its clients' requests go to other nodes by then. An outlier is waited for no longer than that. All of
// them count as having used the lead.
//
// All methods may be called concurrently.
package lead

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/liveness"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
)

const (
	// maxRounds bounds the rounds of requests that a node has under way. What is wanted meanwhile goes into
	// the next one.
	maxRounds = 16
	// within bounds one request.
	within = 5 * time.Second
	// again is the time after which a request that failed is sent again.
	again = 10 * time.Millisecond
)

// Options configure a Keeper. All fields are required.
type Options struct {
	Self     ring.NodeID
	Ring     func() *ring.Ring
	Clock    *hlc.Clock
	Requests *coordinator.Coordinator
	// NewerRing is called when another node's ring has a higher epoch; see quorum.EpochOf.
	NewerRing func(id ring.NodeID, epoch ring.Epoch)
	EndTurn   func()
	Calls     *call.Calls
	Work      *work.Group
}

// Keeper gets and gives up leads.
type Keeper struct {
	o    Options
	wake chan struct{} // holds a token when requests may be due

	mu sync.Mutex
	// asked is when other nodes last asked this node before it was connected to them. Guarded by mu.
	asked map[ring.NodeID]time.Time
}

// New returns a keeper and registers its handlers.
func New(o Options) *Keeper {
	k := &Keeper{o: o, wake: make(chan struct{}, 1), asked: make(map[ring.NodeID]time.Time)}
	o.Calls.Handle(call.Lead, k.serve)
	o.Calls.Handle(call.Yield, k.serveYield)
	return k
}

// Due says that requests may be due; see coordinator.Options.LeadsDue.
func (k *Keeper) Due() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Run sends the requests that are due. It returns when the node ends.
func (k *Keeper) Run() {
	slots := make(chan struct{}, maxRounds)
	var due <-chan time.Time
	for {
		select {
		case <-k.o.Work.Done():
			return
		case <-k.wake:
		case <-due:
		}
		stamp, err := k.o.Clock.Now()
		if err != nil {
			due = time.After(again)
			continue
		}
		select {
		case <-k.o.Work.Done():
			return
		case slots <- struct{}{}:
		}
		a := k.o.Requests.State().Step(owner.Event{Kind: owner.Timer, Stamp: stamp})
		if due = nil; !a.Due.IsZero() {
			due = time.After(time.Until(a.Due))
		}
		k.o.Work.Go(func() {
			var wg sync.WaitGroup
			for _, ask := range a.Asks {
				wg.Go(func() {
					k.o.Requests.State().Step(owner.Event{Kind: owner.Answered, Node: ask.Node, Request: &ask.Request, Answers: k.askNode(ask.Node, &ask.Request)})
				})
			}
			wg.Wait()
			<-slots
		})
	}
}

// askNode asks one node until it has answered or need not be waited for. Of a node that does not
// answer it assumes that operations have run there, because the node may go on for a moment.
func (k *Keeper) askNode(id ring.NodeID, q *owner.Request) []owner.Answer {
	silent, began := allUsed(q), time.Now()
	for repeated := false; k.awaitConnection(id); repeated = true {
		answers := make(chan []owner.Answer, 1)
		k.o.Work.Go(func() { answers <- k.askOnce(id, q) })
		for {
			if !k.isAwaited(id, began) {
				return silent // when the node runs again, it finds the request and gives up the lead
			}
			select {
			case a := <-answers:
				if a != nil && repeated { // an earlier answer, which was lost, may have said that operations ran
					for i := range a {
						a[i] = max(a[i], owner.Used)
					}
				}
				if a != nil {
					return a
				}
			case <-time.After(again):
				continue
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

// isAwaited reports whether a request that began at a time still waits for a node. A degraded one may be heard for
// seconds before its answer arrives, so it gets the time of a silent one.
func (k *Keeper) isAwaited(id ring.NodeID, began time.Time) bool {
	node := k.o.Requests.State()
	isLate := time.Since(began) >= node.LostAfter(id) && node.PeerOf(id).IsOutlier()
	return !isLate && !k.isLost(id)
}

// isLost judges another node. Calls may use its connection before requests do, so only its silence counts then.
func (k *Keeper) isLost(id ring.NodeID) bool {
	node := k.o.Requests.State()
	if p := node.PeerOf(id); p.Reach() >= quorum.Slow {
		return node.Judge(p) == liveness.Lost
	}
	return node.Options.Silent(id) >= node.LostAfter(id)
}

func allUsed(q *owner.Request) []owner.Answer {
	return slices.Repeat([]owner.Answer{owner.Used}, len(q.Partitions))
}

// askOnce sends one request. It returns nil when the node has to be asked again.
func (k *Keeper) askOnce(id ring.NodeID, q *owner.Request) []owner.Answer {
	ctx, cancel := context.WithTimeout(k.o.Work.Context(), within)
	defer cancel()
	b, err := k.o.Calls.Ask(ctx, id, call.Lead, appendRequest(nil, q))
	if call.IsClockRefusal(err) {
		return allUsed(q) // it refuses the writes of this node too, like one that is cut off
	}
	if err != nil || len(b) < 8+len(q.Partitions) {
		return nil
	}
	if err := k.mergeUnfinished(ctx, b[8+len(q.Partitions):]); err != nil {
		return nil
	}
	if epoch := ring.Epoch(binary.BigEndian.Uint64(b)); epoch > q.Epoch {
		k.o.NewerRing(id, epoch)
	}
	return b[8 : 8+len(q.Partitions)]
}

// mergeUnfinished merges what operations of another node have stored and not finished.
func (k *Keeper) mergeUnfinished(ctx context.Context, b []byte) error {
	merged, count := make(chan error, len(b)), 0
	for len(b) > 0 {
		var o replicate.UnfinishedWrite
		var err error
		if o, b, err = decodeUnfinished(b); err != nil {
			return err
		}
		key := replica.Key{Token: ring.TokenOf(o.DB, o.Key), DB: o.DB, Name: o.Key}
		k.o.Requests.Merge(key, o.Object, func(err error) { merged <- err })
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
		if k.o.Requests.State().ReachOf(id) == quorum.Down && time.Since(asked) >= call.UpWithin || k.o.Work.Err() != nil {
			return false
		}
		time.Sleep(again)
	}
	return true
}

// serve gives up leads that another node asks for.
func (k *Keeper) serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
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
	epoch := quorum.EpochOf(r)
	if q.Epoch > epoch {
		k.o.NewerRing(from, q.Epoch)
	}
	answers, unfinished, err := k.o.Requests.GiveLead(from, q)
	out := append(binary.BigEndian.AppendUint64(nil, uint64(epoch)), answers...)
	for _, w := range unfinished {
		out = appendUnfinished(out, w)
	}
	return out, err
}
