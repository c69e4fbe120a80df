package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// diskKeys is the number of keys in the scenes of this file, which all lie in one partition.
const diskKeys = 60

// runDiskScene runs a scene whose keys are in tables, with long values if the size is.
func runDiskScene(t *testing.T, mode op.Mode, size int, run func(s *scene, readAll func())) {
	runScene(t, func(c *Config) {
		c.Partitions, c.Earlier, c.Unrecorded, c.Storage.MemtableSize, c.Storage.Compression = 1, nil, true, 16<<10, "none"
		c.Storage.CacheSize, c.Period = 1, 30*time.Second // the scrubber finds the damage
	}, func(s *scene) {
		value := strings.Repeat("v", size)
		for i := range diskKeys {
			s.request(0, op.Levels{R: op.All, W: op.All, Mode: mode}, "set", fmt.Sprint(i), "set", fmt.Sprint(i), value)
		}
		s.runFor(2 * time.Second)
		run(s, func() {
			for i := range diskKeys {
				if got := s.request(i%2, op.Levels{Mode: mode}, "get", fmt.Sprint(i), "get", fmt.Sprint(i)).String(); got != value {
					t.Errorf("key %d has %d bytes", i, len(got))
				}
			}
		})
	})
}

func TestOutageOfADeviceCostsNoKey(t *testing.T) {
	runDiskScene(t, op.Sloppy, 2000, func(s *scene, readAll func()) {
		m := s.machines[0]
		s.failDevice(Strike{Fault: DeviceOutage, Length: 10 * time.Second, Draw: 3<<60 | 0xf0f0}, m)
		readAll()
		if s.runFor(20 * time.Second); m.up().Storage.Metrics().DamageFound == 0 {
			t.Error("no read has failed")
		}
	})
}

// fillSlowly restarts a machine without its data, and returns when its fill has begun.
func (s *scene) fillSlowly(m *machine) {
	m.lostData, m.moveRate = true, slowFill
	m.deleteData()
	m.endAfterPowerLoss()
	s.loop.after(time.Second, m.start)
	s.await(time.Minute, "the fill", func() bool { return m.up() != nil && m.up().Repair.Metrics.Moved.Load() > 0 })
}

// The third replica is filled so slowly that the damaged copy is needed for every quorum.
func TestDamageBesideAFillStopsNoKey(t *testing.T) {
	need.Long(t)
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		for fault, size := range map[Fault]int{Rot: 900, RotValues: 2000, BadSector: 900} {
			t.Run(fmt.Sprint(mode, " ", fault), func(t *testing.T) {
				runDiskScene(t, mode, size, func(s *scene, readAll func()) {
					damaged, emptied := s.machines[0], s.machines[2]
					damaged.lostData = true
					s.fillSlowly(emptied)
					damaged.flipBit(fault, 1<<62|1<<18)
					s.await(2*time.Minute, "the repair", func() bool {
						e := damaged.up().Storage.Metrics()
						return e.TablesMended > 0 && e.LostRanges == 0
					})
					readAll()
					if e := &damaged.up().Repair.Metrics; e.Filling.Load() > 0 || e.Filled.Load() > 0 || emptied.up().Repair.Metrics.Filling.Load() == 0 {
						t.Errorf("the damaged copy is filled, or the other fill has ended first")
					}
					emptied.setMoveRate(0)
				})
			})
		}
	}
}
