package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"kvstore/cluster/merkle"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// withdrawWithin bounds how long a stopping node waits until the others stop using it. A member
// that hangs must not take the time of the others.
const withdrawWithin = time.Second

// notice is the body of call.Receipt. Its answer is empty.
type notice struct {
	Receipt receipt
	// Withdraws says that the caller is about to refuse writes. The callee stores nothing yet.
	Withdraws bool
}

// HandOver sends the other members all that they lack of this node's data, and leaves receipts
// there. The node takes no writes afterwards, and must stop.
func (m *Remover) HandOver(ctx context.Context) {
	r := m.o.Ring()
	if m.o.After == 0 || r == nil {
		return
	}
	began := time.Now()
	if nodes, err := m.handOver(ctx, r); err != nil {
		m.o.Logger.Warn().Err(err).Msg("not all nodes got this node's data before it stops; its directory keeps everything")
	} else {
		m.o.Logger.Info().Int("nodes", nodes).Dur("took_ms", time.Since(began)).Msg("handed over to the other nodes")
	}
}

func (m *Remover) handOver(ctx context.Context, r *ring.Ring) (nodes int, err error) {
	now, err := m.o.Clock.Now()
	if err != nil {
		return 0, err
	}
	brief, cancel := context.WithTimeout(ctx, withdrawWithin)
	defer cancel()
	// A member that misses this finds its writes refused.
	_ = each(members(r, m.o.Reach.Usable), func(id ring.NodeID) error {
		return m.ask(brief, id, call.Receipt, notice{Receipt: receipt{Time: now}, Withdraws: true}, nil)
	})
	m.o.Seal(ctx)
	r = m.o.Ring()
	staying := members(r, m.o.Reach.Usable)
	return len(staying), each(staying, func(id ring.NodeID) error {
		given, err := m.give(ctx, r, id)
		return cmp.Or(err, m.ask(ctx, id, call.Receipt, notice{Receipt: receipt{now, given}}, nil))
	})
}

// give sends a member what it lacks of the partitions that it replicates, from local copies and
// foreign records alike. It returns those of which the member has everything now. It leaves out
// copies that are not whole, which decide takes into account.
func (m *Remover) give(ctx context.Context, r *ring.Ring, to ring.NodeID) (given partitions, failure error) {
	for p := range ring.Partition(r.Q) {
		if !r.Holds(p, to) {
			continue
		}
		switch err := m.o.Copies.Share(ctx, r, p, to); {
		case err == nil:
			given.add(p)
		case failure == nil && !errors.Is(err, merkle.ErrNotWhole):
			failure = fmt.Errorf("send partition %d to node %s: %w", p, m.o.Calls.Name(to), err)
		}
		if ctx.Err() != nil {
			return given, cmp.Or(failure, ctx.Err())
		}
	}
	return given, failure
}

func (m *Remover) serveReceipt(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	var n notice
	if err := json.Unmarshal(body, &n); err != nil {
		return nil, call.ErrMalformed
	}
	r := m.o.Ring()
	if r == nil {
		return nil, call.ErrNoRing
	}
	if err := r.Refusal(from, ""); err != nil {
		return nil, err
	}
	if n.Withdraws {
		if n.Receipt.Time >= m.receipts.latest()[from].Time { // otherwise the node has started again
			m.o.Reach.Disconnected(from)
			m.o.Reach.Away(from, time.Now())
		}
		return nil, nil
	}
	if len(n.Receipt.Partitions) > 0 {
		if err := m.o.Sync(); err != nil {
			return nil, err
		}
	}
	return nil, m.receipts.store(r, from, n.Receipt)
}
