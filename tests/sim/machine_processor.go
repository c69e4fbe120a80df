package sim

import (
	"sync"
	"time"

	"kvstore/cluster/op"
)

// Work takes no simulated time, unless a scene limits the processor of a machine. Then each piece of work has a price,
// and the machine's event loops go on only when its share of a processor has paid for all work so far. Pings and timers
// cost nothing.

// A program pays again for each run. Connections are cheaper than on a real node, so that a scene shows what becomes
// of the time that is left for commands.
const (
	connectionPrice = 10 * time.Microsecond // to open one, and again to close it
	packetPrice     = 20 * time.Microsecond // of a client, or a batch of another node
	messagePrice    = 20 * time.Microsecond
	programPrice    = 60 * time.Microsecond
	bytePrice       = 200 * time.Nanosecond
)

// processor counts the work of a machine. It is safe for concurrent use.
type processor struct {
	mu    sync.Mutex    // guards the rest
	share float64       // 0 without a limit
	paid  time.Time     // when the work so far is done
	used  time.Duration // the prices so far
}

// limit gives the machine a share of one processor. 0 ends the limit.
func (p *processor) limit(share float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.share = share
}

// charge takes the price of some work. It does not wait, so the caller may hold locks.
func (p *processor) charge(price time.Duration, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.share > 0 {
		price += time.Duration(bytes) * bytePrice
		p.used += price
		p.paid = time.Now().Add(max(time.Until(p.paid), 0) + time.Duration(float64(price)/p.share))
	}
}

// cpuTime implements node.Options.CPUTime.
func (p *processor) cpuTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// await waits until the work so far is done.
func (p *processor) await() {
	p.mu.Lock()
	left := time.Until(p.paid)
	p.mu.Unlock()
	if left > 0 {
		time.Sleep(left)
	}
}

// pricedPrograms charges each run of a program.
type pricedPrograms struct {
	op.Programs
	cpu *processor
}

// Run implements op.Programs.
func (p pricedPrograms) Run(tx op.Tx, levels op.Levels, args [][]byte, out []byte) []byte {
	bytes := 0
	for _, arg := range args {
		bytes += len(arg)
	}
	p.cpu.charge(programPrice, bytes)
	return p.Programs.Run(tx, levels, args, out)
}
