package quorum

import (
	"math/bits"
	"testing"

	"kvstore/cluster/op"
)

// Every set of answers, from two data centres with one to four replicas each.
func TestLevelsNeedTheirReplicas(t *testing.T) {
	for size := range 16 {
		near, far := 1+size%4, 1+size/4
		local := uint64(1)<<near - 1
		p := Placement{N: near + far, Local: local, NumDCs: 2, DCs: [MaxGroups]uint64{local, (1<<far - 1) << near}}
		for ok := range p.All() + 1 {
			here, there := bits.OnesCount64(ok&local), bits.OnesCount64(ok&^local)
			for level, want := range map[op.Level]bool{
				op.One: here+there >= 1, op.Two: here+there >= 2, op.Quorum: 2*(here+there) > p.N, op.All: here+there == p.N,
				op.LocalOne: here >= 1, op.LocalQuorum: 2*here > near, op.EachQuorum: 2*here > near && 2*there > far,
			} {
				tally, _ := NewWriteTally(level, &p)
				if tally.OK, tally.Bad = ok, p.All()&^ok; tally.Met() != want || tally.Hopeless() == want {
					t.Fatalf("%v with %d of %d and %d of %d: met %v, hopeless %v", level, here, near, there, far, tally.Met(), tally.Hopeless())
				}
			}
		}
	}
}

func TestReadLevelMeetsEveryWrite(t *testing.T) {
	for n := 1; n <= 7; n++ {
		for w := 1; w <= n; w++ {
			suffices := func(r int) bool { return r+w > n && 2*r > n }
			if r := int(ReadLevel(n, w)); !suffices(r) || suffices(r-1) {
				t.Errorf("N=%d, W=%d: R=%d", n, w, r)
			}
		}
	}
}
