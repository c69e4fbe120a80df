package sim

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// Each replica loses another value table at once. The keys of each table lie all over each partition.
func TestLostValuesAreFetchedWithoutAFill(t *testing.T) {
	need.Long(t)
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		runScene(t, func(c *Config) {
			c.Partitions, c.Earlier, c.Unrecorded, c.Storage.MemtableSize, c.Storage.Compression = 4, nil, true, 32<<10, "none"
		}, func(s *scene) {
			const keys = 100
			all, value := op.Levels{R: op.All, W: op.All, Mode: mode}, strings.Repeat("v", 2000)
			for i := range keys {
				s.request(0, all, "set", fmt.Sprint(i), "set", fmt.Sprint(i), value)
			}
			s.runFor(2 * time.Second)
			for i, m := range s.machines {
				m.kill()
				name := filepath.Join(directory, m.valueTables()[2*i])
				if m.lostData = true; vfs.WriteFile(m.disk, name, nil) != nil {
					t.Errorf("%s is not damaged", name)
				}
				s.loop.after(time.Second, m.start)
			}
			s.await(time.Minute, "the repair", func() bool {
				return !slices.ContainsFunc(s.machines, func(m *machine) bool { return m.up() == nil || m.up().Storage.Metrics().LostRanges > 0 })
			})
			for _, m := range s.machines {
				found, e := m.up().Storage.Metrics().DamageFound, &m.up().Repair.Metrics
				if filled := int64(e.Filled.Load()) + e.Filling.Load(); found != 1 || filled > 0 {
					t.Errorf("%s has found %d damaged tables, and filled %d partitions", m.name(), found, filled)
				}
				if disk, err := m.contents(); err != nil || len(disk.objects) != keys {
					t.Errorf("%s lacks keys: %v", m.name(), err)
				}
			}
		})
	}
}
