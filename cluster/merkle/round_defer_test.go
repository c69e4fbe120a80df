package merkle

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// largeStore is a Store with too much data to collect a few records.
type largeStore struct{ Store }

func (largeStore) IsWorthCollecting(_, _ ring.Slot, _ hlc.Timestamp) bool { return false }

func TestFewDeadRecordsWaitForUpToADay(t *testing.T) {
	var all []ring.Partition
	for p := range ring.Partition(partitions) {
		all = append(all, p)
	}
	for name, end := range map[string]func(*world){
		"a day":    func(*world) { time.Sleep(collectEvery) },
		"a repair": func(w *world) { w.nodes[0].keeper.Round(w.nodes[0].keeper.ctx, all) },
		"a cache": func(w *world) {
			for _, n := range w.nodes {
				for _, p := range all {
					n.keeper.Hurry(p)
				}
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := largeWorld(t)
			w.nodes[0].keeper.Round(t.Context(), all) // the first horizon
			w.start()
			time.Sleep(3 * time.Hour)
			if w.checkEqual(); w.nodes[0].engine.len() < 30 {
				t.Errorf("only %d of 40 records are left", w.nodes[0].engine.len())
			}
			end(w)
			time.Sleep(time.Minute)
			if w.checkEqual(); w.nodes[0].engine.len() != 20 {
				t.Errorf("after %s, %d records are left", name, w.nodes[0].engine.len())
			}
		})
	}
}

// A large replica that has restarted collects only at the next horizon. Until then, each round would list its records.
func TestAnUnfinishedCollectionGetsANewHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := largeWorld(t)
		k, p := w.nodes[0].keeper, w.nodes[0].keeper.o.Ring().PartitionOf(ring.TokenOf(0, []byte("key0")))
		time.Sleep(2 * time.Hour)
		k.Round(t.Context(), []ring.Partition{p})
		horizon := k.partitionState(p).collected
		for _, differs := range []bool{false, true} {
			time.Sleep(time.Minute)
			if k.roundsOf(t.Context(), []ring.Partition{p}, false); k.partitionState(p).collected > horizon != differs {
				t.Errorf("the horizon rises: want %v", differs)
			}
			if _, err := w.nodes[1].replica.Collect(0, ring.Slots-1, func(int) bool { return true }); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func largeWorld(t *testing.T) *world {
	w := mixed(t, 2)
	for _, n := range w.nodes {
		n.keeper.o.Store = largeStore{n.keeper.o.Store}
	}
	return w
}
