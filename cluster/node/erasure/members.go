package erasure

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Peers are the members; see call.Calls.
type Peers interface {
	Ask(ctx context.Context, to ring.NodeID, method call.Method, body []byte) ([]byte, error)
	Speaks(ring.NodeID) uint16
}

// protocol is the first version with call.Erase. The request is a random id of 8 bytes. The callee begins a run for an
// id that it does not know, also after its restart. The answer is one of the bytes below, and after failed the reason.
const protocol = 18

const (
	running byte = iota
	succeeded
	failed
)

var (
	errNoRing  = errors.New("the node is in no cluster yet")
	errRunning = errors.New("its erasure still runs")
	errOld     = errors.New("it runs a release that cannot erase")
)

// ticket is the request of a member, with its number in the series of this node.
type ticket struct{ id, number uint64 }

// Serve answers call.Erase.
func (e *Eraser) Serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	if len(body) != 8 {
		return nil, call.ErrMalformed
	}
	id := binary.BigEndian.Uint64(body)
	e.mu.Lock()
	t, isKnown := e.tickets[from]
	if isKnown = isKnown && t.id == id; !isKnown {
		t = ticket{id, e.ask(&e.own)}
		e.tickets[from] = t
	}
	hasEnded, failure := e.own.ended >= t.number, e.own.failure
	e.mu.Unlock()
	switch {
	case !isKnown:
		return []byte{running}, e.save()
	case !hasEnded:
		return []byte{running}, nil
	case failure != nil:
		return append([]byte{failed}, failure.Error()...), nil
	}
	return []byte{succeeded}, nil
}

// awaitMembers has each member do a run, and returns their failures.
func (e *Eraser) awaitMembers(ctx context.Context) error {
	r := e.o.Ring()
	if r == nil {
		return errNoRing
	}
	id, errs := binary.BigEndian.AppendUint64(nil, rand.Uint64()), make([]error, len(r.Members))
	var asking sync.WaitGroup
	for i, m := range r.Members {
		if m.State == ring.Removed {
			continue
		}
		e.changeAwaited(func(names []string) []string { return append(names, m.Name) })
		asking.Go(func() {
			if err := e.awaitMember(ctx, m.ID, id); err != nil {
				errs[i] = fmt.Errorf("node %s: %w", m.Name, err)
			}
			e.changeAwaited(func(names []string) []string {
				return slices.DeleteFunc(names, func(name string) bool { return name == m.Name })
			})
		})
	}
	asking.Wait()
	return errors.Join(errs...)
}

func (e *Eraser) changeAwaited(change func([]string) []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.awaited = change(e.awaited)
}

// awaitMember waits for as long as a member answers, and outlasts its restart.
func (e *Eraser) awaitMember(ctx context.Context, member ring.NodeID, id []byte) (failure error) {
	p := newPatience()
	silence := p.repeat(ctx, func() error {
		if speaks := e.o.Peers.Speaks(member); member != e.o.Self && speaks != 0 && speaks < protocol {
			failure = errOld
			return nil
		}
		answer, err := e.o.Peers.Ask(ctx, member, call.Erase, id)
		switch {
		case err != nil:
			return err
		case len(answer) == 0:
			return call.ErrMalformed
		case answer[0] == running:
			p.renew()
			return errRunning
		case answer[0] != succeeded:
			failure = errors.New(string(answer[1:]))
		}
		return nil
	})
	return errors.Join(failure, silence)
}
