package pubsub

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

const (
	// MaxDeposit bounds a deposit, because requests on keys queue behind it.
	MaxDeposit = 256 << 10
	// depositWait bounds the delay, beyond a round trip, by a node that has just stopped answering.
	// The caller holds a key.
	depositWait = 100 * time.Millisecond
	// maxEscrow bounds the bytes that a node holds for another one. It drops further deposits.
	maxEscrow = 64 << 20
	// orphanAfter is how long a node may be disconnected before it counts as dead. A node that has
	// only lost its connection is back earlier.
	orphanAfter = 2 * time.Second
)

// Receipt names a deposit. The zero Receipt names none.
type Receipt struct {
	holder *peer
	number uint64
}

// nearest returns the node that answers soonest, or nil if none does. It is not apart.
func (h *Hub) nearest() (best *peer) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var least time.Duration
	for id, p := range h.peers {
		d, answers := p.out.delay()
		isNearer := best == nil || d < least || d == least && id < best.out.to
		if answers && isNearer && !h.o.IsApart(id) {
			best, least = p, d
		}
	}
	return best
}

// HasPeers reports whether another node answers.
func (h *Hub) HasPeers() bool { return h.nearest() != nil }

// Deposit leaves pieces of data in the memory of the nearest node, and blocks until that has them or
// is late. If this process ends before Withdraw, Redeem yields them there. Without another
// node nothing is deposited, and neither is a piece above MaxDeposit.
func (h *Hub) Deposit(pieces ...[]byte) []Receipt {
	receipts, holder := make([]Receipt, len(pieces)), h.nearest()
	if holder == nil {
		return receipts
	}
	for i, data := range pieces {
		if len(data) <= MaxDeposit {
			receipts[i] = Receipt{holder, h.lastDeposit.Add(1)}
			holder.out.send(noticeDeposit, binary.AppendUvarint(nil, receipts[i].number), data)
		}
	}
	arrived := make(chan struct{})
	holder.out.sync(0, func() { close(arrived) })
	h.o.EndTurn()
	select {
	case <-arrived:
	case <-time.After(holder.out.patience()):
	}
	return receipts
}

// Withdraw ends the deposit.
func (r *Receipt) Withdraw() {
	if r.holder != nil {
		r.holder.out.send(noticeDeposit, binary.AppendUvarint(nil, r.number))
	}
	*r = Receipt{}
}

// escrow is the deposits of another node.
type escrow struct {
	process uint64            // see Hub.started
	lost    time.Time         // when its connection was lost; zero while there is one
	held    map[uint64][]byte // by number; those below process belong to earlier processes
	size    int
}

// set stores a deposit, or removes it if data is empty.
func (e *escrow) set(number uint64, data []byte) {
	e.size -= len(e.held[number])
	delete(e.held, number)
	if len(data) > 0 && e.size+len(data) <= maxEscrow {
		e.held[number], e.size = bytes.Clone(data), e.size+len(data)
	}
}

// begin notes that the stream of a process begins. That process lives and its withdrawals may have
// been lost, so its deposits end.
func (e *escrow) begin(process uint64) {
	e.process, e.lost = process, time.Time{}
	for number := range e.held {
		if number > process {
			e.set(number, nil)
		}
	}
}

// orphan returns a deposit if its process has ended, else nil.
func (p *peer) orphan(number uint64) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := &p.escrow; number < e.process || !e.lost.IsZero() && time.Since(e.lost) >= orphanAfter {
		return e.held[number]
	}
	return nil
}

// Redeem calls use for the deposits of processes that have ended, the newest of each node first. use
// may block. If it returns false, the deposit stays for the next call. Calls must not overlap.
func (h *Hub) Redeem(use func(data []byte) bool) {
	h.mu.RLock()
	ids := slices.Sorted(maps.Keys(h.peers))
	h.mu.RUnlock()
	for _, id := range ids {
		p := h.peer(id)
		p.mu.Lock()
		numbers := slices.Sorted(maps.Keys(p.escrow.held))
		p.mu.Unlock()
		for _, number := range slices.Backward(numbers) {
			if data := p.orphan(number); data != nil && use(data) {
				p.mu.Lock()
				p.escrow.set(number, nil)
				p.mu.Unlock()
			}
		}
	}
}
