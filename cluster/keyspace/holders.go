package keyspace

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// within returns those of some nodes that a level counts: at local_one and local_quorum the ones in this node's data
// centre, if a partition has replicas there.
func (k *Keyspace) within(r *ring.Ring, p ring.Partition, l op.Level, ids []ring.NodeID) []ring.NodeID {
	self := r.Member(k.o.Self)
	if !l.IsNearby() || self == nil {
		return ids
	}
	isNear := func(id ring.NodeID) bool { return r.Member(id).DC == self.DC }
	if !slices.ContainsFunc(r.Replicas(p), isNear) {
		return ids
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id ring.NodeID) bool { return !isNear(id) })
}

// replicas returns the replicas of a partition that a level counts.
func (k *Keyspace) replicas(r *ring.Ring, p ring.Partition, l op.Level) []ring.NodeID {
	return k.within(r, p, l, r.Replicas(p))
}

// firstPrompt returns which of some replicas of a partition would get a write, or else the first of all.
func (k *Keyspace) firstPrompt(r *ring.Ring, p ring.Partition, replicas []ring.NodeID) ring.NodeID {
	v := k.o.Requests.View()
	if v == nil || v.Ring.Q != r.Q {
		return replicas[0]
	}
	usable, prompt := v.Reachable(p)
	var offered uint64
	for _, id := range replicas {
		if pos := v.ReplicaPosition(p, id); pos >= 0 {
			offered |= 1 << uint(pos)
		}
	}
	if pos := k.o.Requests.FirstToAsk(v, p, usable&offered, prompt); pos >= 0 {
		return v.IDAt(p, pos)
	}
	return replicas[0]
}

// holders returns the nodes that can be asked for the keys of a partition: this node first, if it
// is a replica, then the other replicas that can be used, in the order of the preference list. In
// sloppy mode the next fallback follows for each replica that is away, because it has what was
// written since. When there are fewer than need, and other nodes may be alive, holders waits until
// that is known.
func (k *Keyspace) holders(ctx context.Context, r *ring.Ring, p ring.Partition, l op.Level, mode op.Mode, need int) []ring.NodeID {
	for {
		changed := k.o.Requests.ReachChanged()
		usable, unknown := k.holdersNow(r, p, l, mode)
		if len(usable) >= need || !unknown {
			return usable
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return usable
		}
	}
}

// holdersNow is holders without waiting; unknown says that there may be more.
func (k *Keyspace) holdersNow(r *ring.Ring, p ring.Partition, l op.Level, mode op.Mode) (usable []ring.NodeID, unknown bool) {
	replicas := k.replicas(r, p, l)
	for _, id := range replicas {
		switch reach := k.o.Requests.ReachOf(id); {
		case id == k.o.Self:
			usable = slices.Insert(usable, 0, id)
		case reach >= quorum.Slow:
			usable = append(usable, id)
		case reach == quorum.Unknown:
			unknown = true
		}
	}
	unknown = unknown || len(usable) == 0 && k.o.Requests.Starting()
	if mode != op.Sloppy || unknown {
		return usable, unknown
	}
	if v := k.o.Requests.View(); v != nil && int(p) < v.Ring.Q && v.LacksRestored(p) {
		return usable, false
	}
	for _, id := range k.within(r, p, l, r.Fallbacks(p, nil)) {
		if len(usable) == len(replicas) {
			break
		}
		switch reach := k.o.Requests.ReachOf(id); {
		case id == k.o.Self, reach >= quorum.Slow:
			usable = append(usable, id)
		case reach == quorum.Unknown:
			return usable, true
		}
	}
	return usable, false
}

// scanAt scans a range at as many of its holders as needed. It asks another holder in place of one
// that fails. Fallbacks alone suffice only if no replica is among the holders.
func (k *Keyspace) scanAt(ctx context.Context, holders, replicas []ring.NodeID, need int, method call.Method, body []byte) (lists []foundList, err error) {
	err = call.UntilEnough(ctx, func(ctx context.Context) (err error) {
		lists, err = k.askHolders(ctx, holders, replicas, need, method, body)
		return err
	})
	return lists, err
}

// askHolders is one attempt of scanAt.
func (k *Keyspace) askHolders(ctx context.Context, holders, replicas []ring.NodeID, need int, method call.Method, body []byte) ([]foundList, error) {
	if len(holders) < need {
		return nil, op.ErrNoQuorum
	}
	lists, errs := make([]foundList, need), make([]error, need)
	var spare atomic.Int64 // the next holder that is asked in place of another
	spare.Store(int64(need))
	var byReplica atomic.Bool
	var wg sync.WaitGroup
	for i := range need {
		wg.Go(func() {
			for h := i; h < len(holders); h = int(spare.Add(1)) - 1 {
				answer, err := k.o.Calls.Ask(ctx, holders[h], method, body)
				if err == nil {
					lists[i], err = decodeFound(answer, holders[h])
				}
				if err == nil && slices.Contains(replicas, holders[h]) {
					byReplica.Store(true)
				}
				if errs[i] = err; err == nil || ctx.Err() != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		if ctx.Err() != nil {
			return nil, op.ErrTimeout
		}
		return nil, refusal(err)
	}
	if !byReplica.Load() && slices.Contains(replicas, holders[0]) {
		return nil, refusal(call.ErrLost)
	}
	return lists, nil
}

// scanEach scans a range at all replicas that answer in time. A doubtful list needs that, since any of them may
// be the only one with a key.
func (k *Keyspace) scanEach(ctx context.Context, replicas []ring.NodeID, q scanRequest) (lists []foundList) {
	ctx, cancel := context.WithTimeout(ctx, liveness.LostAfter)
	defer cancel()
	answers := make([][]foundList, len(replicas))
	var wg sync.WaitGroup
	for i := range replicas {
		wg.Go(func() { answers[i], _ = k.askHolders(ctx, replicas[i:i+1], replicas, 1, call.Scan, q.append(nil)) }) // the other lists stand without it
	}
	wg.Wait()
	return slices.Concat(answers...)
}
