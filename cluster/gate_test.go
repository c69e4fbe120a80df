package cluster

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/call"
	"kvstore/cluster/datadir"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/version"
)

func TestGate(t *testing.T) {
	const old, next = rpc.Oldest, rpc.Oldest + 1
	errDisk := errors.New("the disk fails")
	for name, c := range map[string]struct {
		speaks, wanted uint16        // of the other member; of the record
		meets          time.Duration // when that member connects
		disk, want     error
		waits          time.Duration
	}{
		"upgraded":             {speaks: next, wanted: next},
		"older":                {speaks: old, wanted: next, want: op.ErrOldMember},
		"older, met soon":      {speaks: old, wanted: next, meets: call.UpWithin / 2, want: op.ErrOldMember, waits: call.UpWithin / 2},
		"dead":                 {speaks: old, wanted: next, meets: time.Hour, waits: call.UpWithin},
		"a record known to it": {speaks: old, wanted: old, meets: time.Hour},
		"a failing disk":       {speaks: next, wanted: next, disk: errDisk, want: errDisk},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var saved []int
				began := time.Now()
				g := &releaseGate{
					members: func() []ring.Member { return []ring.Member{{ID: 2}} },
					speaks: func(ring.NodeID) uint16 {
						if time.Since(began) < c.meets {
							return 0
						}
						return c.speaks
					},
					unknown: func(ring.NodeID) bool { return true },
					pause:   func(d time.Duration) bool { time.Sleep(d); return true },
					save:    func(format int) error { saved = append(saved, format); return c.disk },
				}
				err := g.Adopt(c.wanted)
				if err != c.want || time.Since(began) != c.waits || g.Adopted(c.wanted) != (err == nil) || g.Adopted(c.wanted+1) {
					t.Fatalf("%v after %v, adopted %d", err, time.Since(began), g.adopted.Load())
				}
				if err == op.ErrOldMember && (saved != nil || g.Allows(c.wanted) != err) || err != nil && g.oldest() != old {
					t.Errorf("refused with formats %v, and protocols from %d", saved, g.oldest())
				}
				time.Sleep(time.Hour)
				if err == nil && (!slices.Equal(saved, []int{int(c.wanted) - formatOffset}) || g.oldest() != c.wanted || g.Allows(c.wanted) != nil) {
					t.Errorf("adopted with formats %v, and protocols from %d: %v", saved, g.oldest(), g.Allows(c.wanted))
				}
			})
		})
	}
	if version.Protocol-formatOffset != datadir.FormatCollections || version.ExtendedProtocol-formatOffset != datadir.FormatExtended {
		t.Error("collections have another format than released directories")
	}
}

// A member that is down may be old. APPEND must not lock it out by a record that it cannot store.
func TestAllKnowCountsUnmetMembers(t *testing.T) {
	for speaks, want := range map[uint16]bool{0: false, 8: false, 9: true} {
		g := &releaseGate{members: func() []ring.Member { return []ring.Member{{ID: 2}} }, speaks: func(ring.NodeID) uint16 { return speaks }}
		if got := g.AllKnow(9); got != want {
			t.Errorf("with a member that speaks %d: %v", speaks, got)
		}
		if g.adopted.Store(9); !g.AllKnow(9) {
			t.Errorf("after the adoption, with a member that speaks %d: false", speaks)
		}
	}
}

func TestWhenADirectoryTakesTheNewestFormat(t *testing.T) {
	speaks, format := uint16(8), 0
	open := func() *releaseGate {
		return &releaseGate{
			members: func() []ring.Member { return []ring.Member{{ID: 2}} }, speaks: func(ring.NodeID) uint16 { return speaks },
			save: func(f int) error { format = f; return nil },
		}
	}
	g, now := open(), time.Now()
	expect := func(err error, want int, when string) {
		t.Helper()
		if err != nil || format != want {
			t.Errorf("%s: format %d, %v; want %d", when, format, err, want)
		}
	}
	after := func(d time.Duration) error { now = now.Add(d); return g.adoptOnceSettled(now) }
	expect(g.Adopt(version.Protocol), datadir.FormatCollections, "the first collection beside an old member")
	expect(errors.Join(after(0), after(2*wayBack)), datadir.FormatCollections, "weeks beside an old member")
	speaks = rpc.Newest
	expect(after(wayBack-time.Second), datadir.FormatCollections, "soon after the upgrade")
	expect(after(time.Second), datadir.FormatExtended, "a week after the upgrade")
	format = 0
	expect(open().Adopt(version.Protocol), datadir.FormatExtended, "the first collection of an upgraded cluster")
}
