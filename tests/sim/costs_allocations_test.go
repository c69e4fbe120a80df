package sim

import (
	"fmt"
	"maps"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
)

// allocations counts the heap objects of the nodes, by the line of the product that asked for them.
type allocations map[string]int64

// Objects below smallBlock bytes share blocks, and the profile names only the one that begins a block. Which one that
// is depends on the processor that runs it, so only their sum repeats. Their lines begin with packed, which by itself
// stands for the others. The runtime does not say whose those are, so the simulator must make none on the path of a request.
const (
	packed     = "small objects"
	smallBlock = 16
)

// heapProfile tells the allocations of the nodes from those of the simulator, by their stacks.
type heapProfile struct {
	lines   map[[32]uintptr]string // the results of productLine
	counted allocations            // up to the last collection
	bytes   int64                  // of those objects
}

func newHeapProfile(t *testing.T) *heapProfile {
	rate := runtime.MemProfileRate
	t.Cleanup(func() { runtime.MemProfileRate = rate })
	runtime.MemProfileRate = 0
	p := &heapProfile{lines: map[[32]uintptr]string{}}
	p.read()
	return p
}

// count returns what the nodes allocate while work runs.
func (p *heapProfile) count(work func()) allocations {
	before := countPacked()
	runtime.MemProfileRate = 1
	work()
	runtime.MemProfileRate = 0
	small := countPacked() - before
	added := p.read()
	added[packed] = small
	return added
}

// read returns the additions to the profile. It collects garbage only once: a second time would empty the pools.
func (p *heapProfile) read() allocations {
	runtime.GC()
	n, _ := runtime.MemProfile(nil, true)
	records := make([]runtime.MemProfileRecord, n)
	n, _ = runtime.MemProfile(records, true)
	all, added := allocations{}, allocations{}
	p.bytes = 0
	for _, r := range records[:n] {
		line, known := p.lines[r.Stack0]
		if !known {
			line = productLine(r.Stack())
			p.lines[r.Stack0] = line
		}
		if line != "" && r.AllocBytes == smallBlock*r.AllocObjects {
			line = packed + " of " + line
		}
		if all[line] += r.AllocObjects; line != "" {
			p.bytes += r.AllocBytes
		}
	}
	for line, count := range all {
		if line != "" && count > p.counted[line] {
			added[line] = count - p.counted[line]
		}
	}
	p.counted = all
	return added
}

func countPacked() int64 {
	runtime.ReadMemStats(new(runtime.MemStats)) // it brings the metric up to date
	small := []metrics.Sample{{Name: "/gc/heap/tiny/allocs:objects"}}
	metrics.Read(small)
	return int64(small[0].Value.Uint64())
}

// productLine returns the innermost line of this module in a stack, or "" if the allocation does not count.
func productLine(stack []uintptr) string {
	for frames, more := runtime.CallersFrames(stack), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		name, isOurs := strings.CutPrefix(f.Function, "kvstore/")
		isIn := func(prefixes ...string) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		}
		switch {
		case isIn("sync.(*Pool).pinSlow", "sync.(*poolChain)"): // a pool renews its lists after each collection
			return ""
		case isIn("cluster/coordinator/inflight.(*Timers).Set", "cluster/coordinator/internal/replicate.(*Replication).OfferLink"):
			// Each has hundreds of slots that grow at their first use, which takes longer than this test.
			return ""
		case isIn("tests/", "storage/vfs.", "cluster/gossip/gossiptest."):
			return ""
		case isOurs && !isIn("cluster/rpc/wire.", "cluster/internal/codec.", "storage/pieces."): // the simulated network uses these too
			return fmt.Sprint(name, ":", f.Line)
		}
	}
	return ""
}

// fewestRegular returns the round with the fewest allocations. It leaves out lines that do not allocate in each round,
// such as those of a timer, or of a map that grows.
func fewestRegular(rounds []allocations) allocations {
	for _, a := range rounds {
		maps.DeleteFunc(a, func(line string, _ int64) bool {
			isIrregular := slices.ContainsFunc(rounds, func(other allocations) bool { return other[line] == 0 })
			return isIrregular && !strings.HasPrefix(line, packed)
		})
	}
	return slices.MinFunc(rounds, func(a, b allocations) int { return int(a.total() - b.total()) })
}

func TestSmallObjectsCountWhereverTheirBlocksBegin(t *testing.T) {
	const first, second = packed + " of first", packed + " of second"
	fewest := fewestRegular([]allocations{{first: 12, packed: 12, "timer": 3}, {first: 7, second: 5, packed: 12}})
	if fewest.total() != 24 {
		t.Errorf("want 24 allocations, got:%v", fewest)
	}
}

func (a allocations) total() (n int64) {
	for _, count := range a {
		n += count
	}
	return n
}

func (a allocations) String() (text string) {
	for _, line := range slices.Sorted(maps.Keys(a)) {
		text += fmt.Sprintf("\n%6d %s", a[line], line)
	}
	return text
}
