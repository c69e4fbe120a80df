package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"kvstore/storage"
	"kvstore/tests/need"
)

var handoverSeeds = flag.Uint64("handovers", 1, "how many seeds TestHandoversBesideASlowDisk runs, from -seed on")

// A node with a slower disk than the others is degraded, but still answers. So plain writes keep the rules of the
// lead, and planned changes neither fail them nor let them run beside the increments of another node.
func TestHandoversBesideASlowDisk(t *testing.T) {
	need.Release(t)
	for i := range *handoverSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := handoverProfiles()[0].config(seed)
			c.Storage.Fsync, c.Members, c.Transacting = storage.SyncAlways, 4, false
			useDefaultProtocol(&c)
			shareOnly(&c, rivals[0])
			report(t, simulateBy(t, c, func(c Config) *Result {
				w, always := newWorld(c), time.Now().Add(24*time.Hour)
				for _, m := range w.machines {
					m.slowLog.Store(&slowness{8 * time.Millisecond, always})
				}
				w.machines[seed%4].slowLog.Store(&slowness{80 * time.Millisecond, always})
				return w.run()
			}))
		})
	}
}
