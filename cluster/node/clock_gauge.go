package node

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/skew"
)

// gaugeEvery is how often a gaugeKeeper works.
const gaugeEvery = time.Second

// gaugeKeeper does the part of measuring clocks that may block; see package skew. Only strict keys need it.
type gaugeKeeper struct {
	n      *Node
	due    time.Time // only tick uses it
	isBusy atomic.Bool
	stored skew.Memory // belongs to the goroutine that is busy
}

// open precedes the first message.
func (k *gaugeKeeper) open(n *Node) {
	k.n, k.stored = n, skew.DecodeMemory(n.dir.Skew())
	n.clocks.Recall(k.stored, n.clock.Physical(time.Now()).UnixNano())
}

// tick is called several times a second, by one goroutine.
func (k *gaugeKeeper) tick(now time.Time) {
	n, r := k.n, k.n.ring.Load()
	if r == nil || now.Before(k.due) {
		return
	}
	k.due = now.Add(gaugeEvery)
	n.clocks.Forget(func(id ring.NodeID) bool { return r.Member(id) == nil })
	if n.strict.table.Used() && !k.isBusy.Swap(true) {
		n.work.TryGo(k.store)
	}
}

func (k *gaugeKeeper) store() {
	defer k.isBusy.Store(false)
	n, now := k.n, time.Now()
	m := n.clocks.Memory(n.clock.Physical(now).UnixNano(), now)
	if !m.Resembles(k.stored) && n.dir.SaveSkew(m.Encode()) == nil { // clockKeeper reports a disk that fails
		k.stored = m
	}
}
