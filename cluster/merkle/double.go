package merkle

import (
	"context"
	"encoding/binary"
	"errors"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// A doubling changes what the number of a partition means. So two nodes exchange nothing unless their rings have
// as many partitions, and work that has begun by an older ring fails with its next request. What it has found out
// until then is true of the lower half, which keeps the number.

var errDoubled = errors.New("the partitions have been doubled, and not all nodes go by that ring yet")

// doubledHead is the size of opDoubled with its fields.
const doubledHead = 10

type ringKey struct{}

// byRing returns a context for work that uses the partitions of r.
func byRing(ctx context.Context, r *ring.Ring) context.Context {
	return context.WithValue(ctx, ringKey{}, r)
}

// ringFor returns the ring of byRing, or else the present one.
func (k *Keeper) ringFor(ctx context.Context) *ring.Ring {
	if r, _ := ctx.Value(ringKey{}).(*ring.Ring); r != nil {
		return r
	}
	return k.o.Ring()
}

// checkSize returns errDoubled unless the keeper has the partitions of r.
func (k *Keeper) checkSize(r *ring.Ring) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r != nil && len(k.parts) > r.Q {
		return errDoubled
	}
	return nil
}

// send sends a request to a member, which may be this node.
func (k *Keeper) send(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
	r, ask := k.ringFor(ctx), k.Serve
	if err := k.checkSize(r); err != nil {
		return nil, err
	}
	if hasRecords := body[0] == opPush || body[0] == opElements || body[0] == opLogged; hasRecords {
		if err := k.o.Store.Commit(false); err != nil { // they may have been read before the log refused them
			return nil, err
		}
	}
	if pace.IsUrgent(ctx) {
		body = append([]byte{opUrgent}, body...)
	}
	if to != k.o.Self {
		ask = k.o.Peers.Ask
	}
	answer, err := ask(ctx, to, withDoublings(r, body))
	if err == nil {
		err = k.checkSize(r)
	}
	return answer, err
}

// withDoublings makes a request say by which partitions it goes. r may be nil.
func withDoublings(r *ring.Ring, body []byte) []byte {
	if r == nil || r.Doublings == 0 {
		return body
	}
	head := binary.BigEndian.AppendUint64([]byte{opDoubled, byte(r.Doublings)}, uint64(quorum.EpochOf(r)))
	return append(head, body...)
}

// Serve answers another node's request.
func (k *Keeper) Serve(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	r, doublings := k.o.Ring(), 0
	if len(body) > doubledHead && body[0] == opDoubled {
		if doublings = int(body[1]); r != nil && doublings > r.Doublings {
			k.o.NewerRing(from, ring.Epoch(binary.BigEndian.Uint64(body[2:]))) // no request uses that node before its introduction
		}
		body = body[doubledHead:]
	}
	if r != nil && (r.Doublings != doublings || k.checkSize(r) != nil) {
		return nil, errDoubled
	}
	if len(body) > 1 && body[0] == opUrgent {
		ctx, body = pace.Urgent(ctx), body[1:]
	}
	answer, err := k.serve(ctx, r, from, body)
	if err == nil {
		err = k.checkSize(r)
	}
	return answer, err
}

// Double gives the new partitions of r the state of those that they were parts of, in new editions. It comes
// after Requests go by r, and before Options.Ring returns it. It does nothing before Load.
func (k *Keeper) Double(r *ring.Ring) error {
	parts, wholes, err := k.halve(r)
	if err != nil || len(parts) == 0 {
		return err
	}
	for i := range parts {
		p, n := &parts[i], ring.Partition(i)
		isHeld := concerns(r, n, k.o.Self)
		if !isHeld {
			k.o.Requests.SetCollected(n, p.known())
		}
		if i >= wholes {
			k.o.Requests.SetFilled(n, !p.filling) // a fill of the whole may have just begun or ended
		}
		if i >= wholes && p.filling {
			k.fillsStarted(1)
		}
		if l := leavesOf(r, n); p.filling && !isHeld && k.o.Store.Sum(l.lo, l.hi) == 0 { // only the other half was appointed
			err = errors.Join(err, k.Forget(n))
		}
	}
	return err
}

// halve returns a copy of the new states, and how many there were before. It returns none if r is no larger.
func (k *Keeper) halve(r *ring.Ring) (parts []partition, wholes int, err error) {
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	k.mu.Lock()
	wholes = len(k.parts)
	marks := make(map[ring.Partition][]byte)
	for i := wholes; wholes > 0 && i < r.Q; i++ {
		marks[ring.Partition(i)] = k.parts[i%wholes].marks()
	}
	k.mu.Unlock()
	if len(marks) == 0 {
		return nil, wholes, nil
	}
	if err := k.o.Store.SaveMarks(marks); err != nil {
		return nil, wholes, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for len(k.parts) < r.Q {
		k.parts = append(k.parts, k.parts...)
	}
	for i := range k.parts {
		k.parts[i].renew()
	}
	return append(parts, k.parts...), wholes, nil
}
