package sim

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/tests/need"
)

var cartSeeds = flag.Uint64("carts", 3, "how many seeds TestCarts runs")

// TestCarts runs Dynamo's shopping cart on three nodes, on five, and in two regions, while nodes die, stall and are cut
// off. Shoppers read all siblings, and write their union with an item more or less. They also renew and empty carts.
//
//   - An acknowledged item stays until a shopper removes it.
//   - A removed item returns only through a concurrent write: no value shows beside, or after, a write that has seen it.
//     The two attempts of a retried write are concurrent.
func TestCarts(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *cartSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			repeatWith(t, fmt.Sprintf("-seed=%d", seed))
			shape := func(c *Config) {
				c.Seed, c.Mode, c.Earlier, c.Preferred, c.Unrecorded = seed, op.Sloppy, nil, nil, true
				c.Skew, c.Period, c.Delay = time.Duration(seed%4)*50*time.Millisecond, 10*time.Second, 5*time.Second
			}
			if seed%3 == 2 {
				inTwoCentresWith(t, shape, func(s *scene) { newShop(s, op.LocalOne, op.LocalQuorum).runThroughFaults() })
				return
			}
			runScene(t, func(c *Config) { shape(c); c.Machines = 3 + 2*int(seed%3) }, func(s *scene) { newShop(s, op.One, op.Quorum).runThroughFaults() })
		})
	}
}

// shop is the shoppers of a scene, with all that they have written.
type shop struct {
	*scene
	random   *rand.Rand
	levels   []op.Level
	db       uint8
	opened   time.Time
	isClosed bool
	writes   []*cartWrite
	byValue  map[string]*cartWrite
	removed  map[string]bool // the items that a shopper has tried to remove
	failures []string
}

// cartWrite is a VCLOCK SET or DEL. A value is the number of its write, followed by the items.
type cartWrite struct {
	cart, value, added string
	past               map[*cartWrite]bool // the writes that its context covers
	isAcknowledged     bool
}

func newShop(s *scene, levels ...op.Level) *shop {
	p := &shop{scene: s, random: rand.New(rand.NewPCG(s.c.Seed, 21)), levels: levels, opened: time.Now()}
	p.byValue, p.removed = map[string]*cartWrite{}, map[string]bool{}
	for range 6 {
		p.later(p.visit)
	}
	return p
}

func (p *shop) upTo(most time.Duration) time.Duration {
	return time.Duration(p.random.Int64N(int64(most)))
}

func (p *shop) later(do func()) { p.loop.after(p.upTo(150*time.Millisecond), do) }

func (p *shop) runThroughFaults() {
	p.strike(3)
	p.closeAndCheck()
}

// strike lets nodes die, stall or be cut off some times, and waits until all run again. Where nodes flush each write,
// they die by a power failure.
func (p *shop) strike(times int) {
	for range times {
		p.runFor(p.upTo(time.Second))
		some, length := p.random.Perm(len(p.machines))[:1+p.random.IntN(2)], 200*time.Millisecond+p.upTo(3*time.Second)
		begin, end := p.net.Pause, p.net.Resume
		switch p.random.IntN(4) {
		case 0:
			begin, end = func(m int) { p.machines[m].kill() }, func(m int) { p.machines[m].start() }
			if p.c.Storage.Fsync == storage.SyncAlways {
				begin, some = func(m int) { p.machines[m].cutPower() }, p.random.Perm(len(p.machines))[:1+p.random.IntN(len(p.machines))]
			}
		case 1:
			p.split(1<<some[0], length)
			some = nil
		case 2:
			p.split(0b010101, length) // one region, if there are two
			some = nil
		}
		for _, m := range some {
			begin(m)
		}
		p.runFor(length)
		for _, m := range some {
			end(m)
		}
		p.await(time.Minute, "all nodes to run", func() bool { return !slices.ContainsFunc(p.machines, func(m *machine) bool { return m.up() == nil }) })
	}
	p.runFor(time.Second)
}

// visit is one step of a shopper. Carts go out of use, so that no later merge hides what a fault has done.
func (p *shop) visit() {
	if p.isClosed {
		return
	}
	cart := fmt.Sprint("cart:", int(time.Since(p.opened)/(2*time.Second))+p.random.IntN(2))
	if p.random.IntN(3) == 0 {
		renewal := [][]string{{"expire", cart, "7200"}, {"expire", cart, "3600"}, {"getex", cart, "ex", "9000"}, {"persist", cart}}[p.random.IntN(4)]
		p.call(renewal[0], cart, renewal, func(redcon.RESP) { p.later(p.visit) })
		return
	}
	p.call("vclock|get", cart, []string{"vclock", "get", cart}, func(r redcon.RESP) {
		context, siblings := p.parse(r)
		p.later(func() { p.change(cart, context, siblings) })
	})
}

// change writes a cart that a shopper has read.
func (p *shop) change(cart, context string, siblings []*cartWrite) {
	w, items := &cartWrite{cart: cart, past: map[*cartWrite]bool{}}, itemsOf(siblings)
	for _, s := range siblings {
		maps.Copy(w.past, s.past)
		w.past[s] = true
	}
	p.writes = append(p.writes, w)
	gone, kind := 0, p.random.IntN(20)
	switch {
	case kind == 0:
		gone = len(items)
	case kind < 5:
		gone = min(1, len(items))
	default:
		w.added = fmt.Sprint("i", len(p.writes))
	}
	for _, item := range items[:gone] {
		p.removed[item] = true
	}
	w.value = fmt.Sprint("w", len(p.writes), " ", strings.Join(items[gone:], " "), " ", w.added)
	p.byValue[w.value] = w
	args := []string{"vclock", "set", cart, context, w.value, "ex", "5000"}
	if kind == 0 {
		args = []string{"vclock", "del", cart, context}
	}
	p.call("vclock|"+args[1], cart, args, func(redcon.RESP) {
		w.isAcknowledged = true
		p.later(p.visit)
	})
}

func itemsOf(siblings []*cartWrite) (items []string) {
	for _, s := range siblings {
		items = append(items, strings.Fields(s.value)[1:]...)
	}
	slices.Sort(items)
	return slices.Compact(items)
}

// parse takes a reply of VCLOCK GET, and checks that its values are concurrent.
func (p *shop) parse(r redcon.RESP) (context string, siblings []*cartWrite) {
	r.ForEach(func(first redcon.RESP) bool { context = first.String(); return false })
	lastOf(r).ForEach(func(v redcon.RESP) bool { siblings = append(siblings, p.byValue[v.String()]); return true })
	for _, w := range siblings {
		p.checkReplaced(w, siblings)
	}
	return context, siblings
}

// checkReplaced checks that a write has seen none of some siblings.
func (p *shop) checkReplaced(by *cartWrite, siblings []*cartWrite) {
	for _, s := range siblings {
		if by.past[s] && p.attemptsOf(s) < 2 && !p.t.Failed() {
			p.t.Errorf("%s shows %q, which %q has replaced", s.cart, s.value, by.value)
		}
	}
}

func (p *shop) attemptsOf(w *cartWrite) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	want := payload(&vclock.Sibling{Kind: vclock.String, Value: []byte(w.value)})
	for _, made := range p.dots {
		if made.Payload == want && made.Name == "vclock|set" {
			n++
		}
	}
	return n
}

func (p *shop) closeAndCheck() {
	p.isClosed = true
	p.runFor(3 * time.Second)
	if !p.endFaults() || !p.converge() {
		return
	}
	carts := map[string][]*cartWrite{}
	for _, w := range p.writes {
		if !w.isAcknowledged {
			continue
		}
		if _, isRead := carts[w.cart]; !isRead {
			_, carts[w.cart] = p.parse(p.requestIn(p.db, 0, op.Levels{R: op.All}, "vclock|get", w.cart, "vclock", "get", w.cart))
		}
		p.checkReplaced(w, carts[w.cart])
		if w.added != "" && !p.removed[w.added] && !slices.Contains(itemsOf(carts[w.cart]), w.added) {
			p.t.Errorf("%s has lost %s", w.cart, w.added)
		}
	}
	if len(carts) == 0 {
		p.t.Errorf("no write was acknowledged: %q", p.failures)
	}
}

// shopCall is a request of a shopper.
type shopCall struct {
	op.Request
	p       *shop
	process *process
	then    func(redcon.RESP) // nil once the call has ended
}

// call sends a command to any node at any level. After a failure the shopper goes on with another visit.
func (p *shop) call(name, key string, args []string, then func(redcon.RESP)) {
	m, level := p.machines[p.random.IntN(len(p.machines))], p.levels[p.random.IntN(len(p.levels))]
	c := &shopCall{p: p, process: m.process, then: then}
	c.Request = op.Request{Op: p.ops[name], Proto: 2, DB: p.db, Key: []byte(key), Levels: op.Levels{R: level, W: level}, Done: c}
	for _, arg := range args {
		c.Args = append(c.Args, []byte(arg))
	}
	node := m.up()
	if node == nil || p.net.IsPaused(m.index) {
		p.later(p.visit)
		return
	}
	p.loop.after(5*time.Second, func() { c.end(op.ErrTimeout) })
	node.Requests.Submit(&c.Request)
	node.Requests.EndTurn()
}

// Complete implements op.Completer. The reply follows the commit.
func (c *shopCall) Complete(*op.Request) {
	c.p.afterFlush(c.process, &c.Request, wire.LogStart, func(err error) {
		if err != nil {
			c.end(op.ErrTimeout)
		} else {
			c.end(c.Err)
		}
	})
}

func (c *shopCall) end(err error) {
	then := c.then
	switch c.then = nil; {
	case then == nil:
	case err != nil:
		c.p.failures = append(c.p.failures, fmt.Sprintf("%s after %v: %v", c.Op.Name, time.Since(c.p.opened), err))
		c.p.later(c.p.visit)
	default:
		_, r := redcon.ReadNextRESP(c.Out)
		then(r)
	}
}
