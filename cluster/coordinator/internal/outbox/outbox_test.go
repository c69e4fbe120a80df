package outbox

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

const west, relay, replicas = "west", ring.NodeID(7), 3

// bench is a box whose hints are stored when the test says so.
type bench struct {
	*Box
	storing []func(bool)
	lost    int
}

func newBench() *bench {
	b := new(bench)
	b.Box = New(Options{
		Hint: func(_ ring.NodeID, _ replica.Key, _ int, done func(bool)) { b.storing = append(b.storing, done) },
		Lost: func(string, ring.Token) { b.lost++ },
	})
	return b
}

func (b *bench) ship(size int) uint64 {
	id := b.NewID()
	b.Add(Shipment{ID: id, DC: west, Via: relay, HintsFor: []ring.NodeID{relay}, Replicas: replicas}, func(yield func(replica.Key, []byte) bool) {
		yield(replica.Key{Name: []byte("k")}, make([]byte, size))
	})
	return id
}

func TestShipmentCountsUntilItsHintIsStored(t *testing.T) {
	for name, fail := range map[string]func(*bench, uint64){
		"refused":      func(b *bench, id uint64) { b.Refused(west, id) },
		"disconnected": func(b *bench, _ uint64) { b.Disconnected(relay) },
		"silent":       func(*bench, uint64) { time.Sleep(2 * patience) },
		"overtaken": func(b *bench, _ uint64) {
			time.Sleep(2 * patience)
			b.Arrived(west, b.ship(1))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, sent := newBench(), time.Now()
			id := b.ship(1)
			time.Sleep(time.Second)
			if b.Expire(); len(b.storing) != 0 {
				t.Fatalf("%s: a hint is kept too early", name)
			}
			fail(b, id)
			if b.Expire(); len(b.storing) != 1 || !b.Oldest(west).Equal(sent) {
				t.Fatalf("%s: %d hints, and the oldest shipment is of %v", name, len(b.storing), b.Oldest(west))
			}
			if b.storing[0](false); b.lost != 1 || !b.Oldest(west).Equal(time.Now()) {
				t.Errorf("%s: %d writes are reported as lost, and the oldest shipment is of %v", name, b.lost, b.Oldest(west))
			}
		})
	}
}

// A line gets about what it carries, with a short queue, and a fast one gets everything.
func TestFullLine(t *testing.T) {
	const size, offered, step = 4000, 10, 10 * time.Millisecond
	for _, carried := range []int{1, offered} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench()
			var queue []uint64
			sent, longest := 0, 0
			for i := range 3000 {
				for range offered {
					if !b.IsFull(west) {
						queue, sent = append(queue, b.ship(size)), sent+1
					}
				}
				time.Sleep(step)
				for n := min(carried, len(queue)); n > 0; n-- {
					b.Arrived(west, queue[0])
					queue = queue[1:]
				}
				if b.Expire(); i > 2000 {
					longest = max(longest, len(queue))
				}
			}
			if wait := time.Duration(longest/carried) * step; sent < 2900*carried || wait > 2*maxDelay || len(b.storing) > 0 {
				t.Errorf("at %d a step: %d are sent, they wait for up to %v, and %d are given up", carried, sent, wait, len(b.storing))
			}
		})
	}
}

func TestShipmentSpreadsUntilAllReplicasHaveIt(t *testing.T) {
	for name, end := range map[string]func(*bench, uint64){
		"the last replica answers": func(b *bench, id uint64) { b.Arrived(west, id) },
		"the last replica hangs":   func(*bench, uint64) { time.Sleep(spreadWithin) },
	} {
		synctest.Test(t, func(t *testing.T) {
			b, sent := newBench(), time.Now()
			id := b.ship(1)
			for range replicas - 1 {
				time.Sleep(time.Millisecond)
				b.Arrived(west, id)
				if b.Expire(); !b.Oldest(west).Equal(time.Now()) || !b.OldestUnspread(west).Equal(sent) {
					t.Errorf("%s: the oldest shipments are of %v and %v", name, b.Oldest(west), b.OldestUnspread(west))
				}
			}
			end(b, id)
			if b.Expire(); !b.OldestUnspread(west).Equal(time.Now()) {
				t.Errorf("%s: the shipment still spreads", name)
			}
		})
	}
}
