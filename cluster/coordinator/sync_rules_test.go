package coordinator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/key"
)

// The rules of reads/sync.go. Without its rule, the read of each test returns an old value, or one that no
// quorum holds.

// holdWrite stops a write of "new" at p between storing and sending.
func (sc *syncCluster) holdWrite(write func()) (release func()) {
	held := make(chan struct{})
	sc.p.onSend = func(m *wire.Message) error {
		if m.Kind.Replicates() {
			<-held
		}
		return nil
	}
	go write()
	synctest.Wait()
	sc.holds(sc.p, "new")
	return func() { close(held); synctest.Wait() }
}

func TestRule1SyncWaitsForStoredWrites(t *testing.T) {
	for reader := range 2 { // p holds back its question, and its answer to a
		syncTest(t, func(t *testing.T, sc *syncCluster) {
			release, n := sc.holdWrite(func() { sc.p.submit("set", "k", "new") }), sc.preferenceList("k")[reader]
			r := n.get()
			if sc.deliverAll(); r.finished() {
				t.Errorf("the read has returned %q while only p has the write", r.Out)
			}
			release()
			sc.expect(r, "new")
			sc.counts(n, 1, 0)
		})
	}
}

func TestRule2OnlySyncedPartitionsAreValidated(t *testing.T) {
	large := strings.Repeat("x", op.Large)
	for name, disturb := range map[string]func(sc *syncCluster) (value string){
		"write of another node": func(sc *syncCluster) string {
			sc.writeAtX(sc.p)
			return "new"
		},
		"record of a comparison": func(sc *syncCluster) string {
			sc.writeAtX(sc.x)
			name := key.AppendUser(nil, uint64(ring.TokenOf(0, []byte("k"))), 0, []byte("k"))
			if err := sc.p.node.Options.Replica.Repair([]replica.Record{{Key: name, Value: sc.x.record()}}, 0); err != nil {
				sc.t.Fatal(err)
			}
			return "new"
		},
		"write during a comparison": func(sc *syncCluster) string {
			before := sc.p.node.Disturbances(sc.partition)
			sc.writeAtX(sc.p)
			sc.p.node.SyncPartition(sc.partition, before)
			return "new"
		},
		"full queue": func(sc *syncCluster) string {
			sc.p.onSend = func(*wire.Message) error { sc.p.onSend = nil; return errTestFull }
			sc.writeWithoutA("new")
			return "new"
		},
		"large message": func(sc *syncCluster) string {
			sc.writeWithoutA(large)
			sc.drop(sc.p, sc.a, wire.Replicate) // it is still on the other connection
			return large
		},
	} {
		t.Run(name, func(t *testing.T) {
			for reader := range 2 {
				syncTest(t, func(t *testing.T, sc *syncCluster) {
					value := disturb(sc)
					sc.expect(sc.preferenceList("k")[reader].get(), value)
					sc.holds(sc.a, value)
					if got := sc.p.node.Settleable(); !slices.Equal(got, []ring.Partition{sc.partition}) || sc.p.node.Unsettled() != 0 {
						t.Errorf("partitions %v are to be compared, and %d are unsettled", got, sc.p.node.Unsettled())
					}
				})
			}
		})
	}
}

func TestRule3BypassesReachTheFirstReplica(t *testing.T) {
	for name, disturb := range map[string]func(sc *syncCluster){
		"write of another node": func(sc *syncCluster) { sc.writeAtX(sc.a) },
		"missing message": func(sc *syncCluster) {
			sc.writeAtX(sc.a)
			sc.a.reads.TellBypasses()
			sc.drop(sc.a, sc.p, wire.Sync)
		},
		"own write": func(sc *syncCluster) {
			sc.a.node.SetReach(sc.p.id, quorum.Slow)
			sc.expect(sc.a.submit("set", "k", "new"), "OK", sc.p)
			sc.drop(sc.a, sc.p, wire.Replicate)
			sc.a.node.SetReach(sc.p.id, quorum.Up)
		},
		"full disk": func(sc *syncCluster) {
			sc.writeWithoutA("new")
			sc.a.store.failWrites(op.ErrFull)
			sc.deliverAll()
			sc.a.store.failWrites(nil)
		},
		"refused message": func(sc *syncCluster) {
			sc.p.onSend = func(m *wire.Message) error { sc.p.onSend, m.Epoch = nil, 0; return nil }
			sc.writeWithoutA("new")
			sc.deliverAll()
		},
	} {
		t.Run(name, func(t *testing.T) {
			for reader := range 2 {
				syncTest(t, func(_ *testing.T, sc *syncCluster) {
					disturb(sc)
					sc.expect(sc.preferenceList("k")[reader].get(), "new")
					sc.holds(sc.p, "new")
					sc.holds(sc.a, "new")
				})
			}
		})
	}
}

func TestRule4WaitingObjectsValidateNothing(t *testing.T) {
	for reader := range 2 {
		syncTest(t, func(t *testing.T, sc *syncCluster) {
			release := sc.a.hangDisk()
			sc.writeWithoutA("new")
			sc.deliverAll()
			synctest.Wait() // until a worker waits for the disk
			sc.a.store.mu.Lock()
			sc.a.store.uncached = false // another read has brought the old record into the cache
			sc.a.store.mu.Unlock()
			r := sc.preferenceList("k")[reader].get()
			if sc.deliverAll(); r.finished() && sc.a.values("k")[0] != "new" { // a repair may have brought it
				t.Errorf("the read has returned %q before a has stored the write", r.Out)
			}
			release()
			sc.expect(r, "new")
			if sc.expect(sc.a.get(), "new"); sc.a.node.Metrics.ReadsSynced.Load() != 1 {
				t.Error("the partition is not validated after the wait")
			}
		})
	}
}

func TestRule5ThePartitionStaysSyncedDuringARead(t *testing.T) {
	syncTest(t, func(_ *testing.T, sc *syncCluster) {
		sc.writeAtX(sc.a)
		r := sc.p.get()
		sc.a.reads.TellBypasses()
		sc.deliver(sc.a, sc.p, wire.Sync)
		sc.passOnFromX(sc.p)
		sc.compared()
		sc.expect(r, "new")
	})
}

func TestRule6NoBypassDuringARead(t *testing.T) {
	syncTest(t, func(_ *testing.T, sc *syncCluster) {
		r := sc.a.get()
		sc.writeAtX(sc.a)
		sc.expect(r, "new")
		sc.holds(sc.p, "new")
	})
}

func TestRule7ALostConnectionIsABypass(t *testing.T) {
	for noticing := range 2 { // the other node reads, and has not noticed yet
		syncTest(t, func(_ *testing.T, sc *syncCluster) {
			list := sc.preferenceList("k")
			sc.writeWithoutA("new")
			sc.drop(sc.p, sc.a, wire.Replicate)
			list[noticing].Lost(list[1-noticing].id)
			list[noticing].node.SetReach(list[1-noticing].id, quorum.Up)
			sc.expect(list[1-noticing].get(), "new")
			sc.holds(sc.a, "new")
		})
	}
}

func TestRule8RingAndCopy(t *testing.T) {
	for name, disturb := range map[string]func(sc *syncCluster){
		"newer ring at the peer": func(sc *syncCluster) {
			r := *sc.ring
			r.Epoch++
			sc.p.SetRing(&r, false)
		},
		"incomplete own copy":     func(sc *syncCluster) { sc.a.loseCopies() },
		"incomplete copy of peer": func(sc *syncCluster) { sc.p.node.Note(owner.Emptied, sc.partition) },
		"damaged record":          func(sc *syncCluster) { sc.a.damageRecords() },
	} {
		t.Run(name, func(t *testing.T) {
			syncTest(t, func(_ *testing.T, sc *syncCluster) {
				r := sc.a.get()
				disturb(sc)
				sc.expect(r, "old")
				sc.counts(sc.a, 0, 1)
			})
		})
	}
	t.Run("moving partition", func(t *testing.T) {
		syncTest(t, func(_ *testing.T, sc *syncCluster) {
			v := sc.a.node.View()
			v.Moves = make([]quorum.Move, sc.ring.Q)
			v.Moves[sc.partition] = quorum.Move{Pos: 2, Filling: true}
			sc.expect(sc.a.get(), "old")
			sc.counts(sc.a, 0, 1)
		})
	})
}
