package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/backup"
	"kvstore/cluster/node"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// troubledFor outlasts all waits of a scene.
const troubledFor = time.Minute

// troubles are the states of a machine beside which all waits run. The first one sets the standard.
var troubles = []struct {
	name  string
	begin func(s *cacheScene, m *machine)
}{
	{"dead", func(_ *cacheScene, m *machine) { m.kill() }},
	{"hung", func(s *cacheScene, m *machine) { s.net.Pause(m.index) }},
	{"hung disk", func(_ *cacheScene, m *machine) { m.slowSyncs.Store(&slowness{time.Hour, time.Now().Add(troubledFor)}) }},
	{"full", func(_ *cacheScene, m *machine) { m.disk.SetCapacity(m.disk.Used()) }},
	{"catching up", func(s *cacheScene, m *machine) {
		m.kill()
		s.runFor(time.Second)
		m.deleteData()
		m.moveRate = 10
		m.start()
	}},
	{"unheard", func(s *cacheScene, m *machine) {
		for other := range s.machines {
			s.net.Block(m.index, other)
		}
	}},
	{"unheard by one", func(s *cacheScene, m *machine) { s.net.Block(m.index, 0) }},
	{"deaf to one", func(s *cacheScene, m *machine) { s.net.Block(0, m.index) }},
	{"deaf to the odd ones", func(s *cacheScene, m *machine) {
		for other := 1; other < len(s.machines); other += 2 {
			s.net.Block(other, m.index)
		}
	}},
}

// waits are the things that ask all members, or all replicas; docs/internals/waits.md lists them. They run at the
// first machine. Those that need all may fail, but have to end.
var waits = []struct {
	name     string
	needsAll bool
	run      func(s *cacheScene) error
}{
	{"count", false, sends("dbsize")},
	{"scan", false, sends("keys *", "randomkey")},
	{"lead", false, writesSome},
	{"level all", true, sends("quorum call all all set everywhere v")},
	{"message", false, (*cacheScene).passMessage},
	{"blocked client", false, sends("blpop nothing 0.01")},
	{"users", false, invokes(func(ctx context.Context, n *node.Node) error { return changeEntry(ctx, n.Users) })},
	{"functions", false, invokes(func(ctx context.Context, n *node.Node) error { return changeEntry(ctx, n.Functions) })},
	{"scripts", false, invokes(func(ctx context.Context, n *node.Node) error {
		for range n.AskScripts(ctx, nil) {
		}
		return nil
	})},
	{"settings", false, invokes(func(ctx context.Context, n *node.Node) error { return changeEntry(ctx, n.Settings.Registry) })},
	{"clients", false, sends("client kill id 123456789")},
	{"reports", false, invokes(func(ctx context.Context, n *node.Node) error {
		n.Reports(ctx, true)
		n.Hot(ctx, 1)
		_, err := n.KeyInfo(ctx, 0, []byte("a"))
		return err
	})},
	{"backup", false, invokes(func(ctx context.Context, n *node.Node) error {
		return n.Backups.Stream(ctx, true, func([]*backup.Manifest) io.Writer { return io.Discard })
	})},
	{"flush", false, func(s *cacheScene) error {
		err := sends("flushall")(s)
		if r := s.client.do("exists a b c d e"); err == nil && r.String() != "0" {
			return fmt.Errorf("keys are left: %s", r.Raw)
		}
		return err
	}},
	{"checkpoints", true, invokes(func(ctx context.Context, n *node.Node) error { _, err := n.Backups.DropFlushed(ctx); return err })},
	{"full cache", false, (*cacheScene).churn},
	{"finalize", true, invokes(func(ctx context.Context, n *node.Node) error { _, err := n.Upgrade.Finalize(ctx); return err })},
	{"ring", false, invokes(func(ctx context.Context, n *node.Node) error {
		_, err := n.Members.Change(ctx, ring.Renew)
		return err
	})},
	{"doubling", true, invokes(func(ctx context.Context, n *node.Node) error {
		_, err := n.Doubling.Double(ctx, n.Ring().Q)
		return err
	})},
	{"writes after a doubling", false, writesSome},
	{"writes during a move", false, (*cacheScene).writeDuringMove},
}

var writesSome = sends("incr a", "incr b", "incr c", "incr d", "multi", "incr a", "incr e", "exec")

// writeDuringMove lets the last machine join. Its moves may stand still, but must not hold up clients.
func (s *cacheScene) writeDuringMove() error {
	m := s.machines[len(s.machines)-1]
	s.c.AwaitCommit = false
	m.join()
	if !s.await(time.Minute, "the join", func() bool { return s.machines[0].up().Ring().Member(m.nodeID) != nil }) {
		return errors.New("no move has begun")
	}
	for range 20 {
		if err := writesSome(s); err != nil {
			return err
		}
		s.runFor(450 * time.Millisecond)
	}
	return nil
}

// sends returns a wait for the replies to some commands.
func sends(commands ...string) func(*cacheScene) error {
	return func(s *cacheScene) error {
		for _, command := range commands {
			if r := s.client.do(command); r.Type == redcon.Error {
				return fmt.Errorf("%.20s: %s", command, r.Data)
			}
		}
		return nil
	}
}

// invokes returns a wait for a method of the node.
func invokes(call func(context.Context, *node.Node) error) func(*cacheScene) error {
	return func(s *cacheScene) error {
		node, result := s.machines[0].up(), make(chan error, 1)
		s.background.Go(func() { result <- call(s.t.Context(), node) })
		if !s.await(2*time.Minute, "the call", func() bool { return len(result) > 0 }) {
			return errors.New("no end")
		}
		return <-result
	}
}

func changeEntry(ctx context.Context, r *registry.Registry) error {
	return r.Change(ctx, func(func(string) string) (map[string]string, error) { return map[string]string{"name": "value"}, nil })
}

// passMessage writes, publishes, and waits for a subscriber at the second machine.
func (s *cacheScene) passMessage() error {
	subscriber, isHeard := s.listen(1), false
	subscriber.pushed = func(redcon.RESP) { isHeard = true }
	subscriber.do("psubscribe news")
	s.runFor(time.Second)
	err := sends("incr a", "incr b", "incr c", "incr d", "publish news 1")(s)
	s.await(time.Minute, "the message", func() bool { return isHeard })
	return err
}

// churn passes several times its size through the cache, which has to evict and to keep keys.
func (s *cacheScene) churn() error {
	for range 200 {
		if err := sends(strings.Replace(s.nextPage(), "page:", "page:"+padding, 1))(s); err != nil {
			return err
		}
		s.runFor(50 * time.Millisecond)
	}
	if held := s.machines[0].up().Cache.Stats(); held.Bytes < cacheBytes/3 || held.Bytes > cacheBytes*11/10 {
		return fmt.Errorf("the node holds %+v", held)
	}
	return nil
}

// noScripts answers all requests about scripts.
type noScripts struct{}

func (noScripts) Serve(context.Context, []byte) ([]byte, error) { return nil, nil }
func (noScripts) Greet() iter.Seq[[]byte]                       { return func(func([]byte) bool) {} }

// A request that works beside a dead machine also works beside an ill one, and takes little longer.
func TestWaitsBesideATroubledNode(t *testing.T) {
	need.Release(t)
	const slack = 2 * time.Second
	// A strict request whose node reaches all replicas waits so long for a leader that does too.
	const strictRefusal = 3 * time.Second
	inRegions := func(c *Config) {
		c.Machines, c.Centres, c.PerCentre, c.N = 6, 2, 3, 6
		c.Apart = Apart{LocalPrimaries: true, LocalDefaults: true, Distance: 20 * time.Millisecond}
	}
	layouts := []struct {
		name     string
		troubled int
		change   func(*Config)
	}{
		{"strict", 2, func(c *Config) { c.Machines, c.Mode, c.Cache.Strict = 3, op.Strict, true }},
		{"this region", 2, inRegions},
		{"sloppy", 2, func(c *Config) { c.Machines = 5 }},
		{"other region", 3, inRegions},
	}
	for _, layout := range layouts[:min(2*int(*illSeeds), len(layouts))] {
		withDead := map[string]time.Duration{}
		for i, trouble := range troubles {
			t.Run(layout.name+"/"+trouble.name, func(t *testing.T) {
				runCacheScene(t, func(c *Config) {
					layout.change(c)
					c.Seed, c.Members, c.Earlier, c.Preferred, c.Timeout, c.HintBytes = *fromSeed, c.Machines, nil, nil, 0, 0
					c.Machines++ // for the move
				}, func(s *cacheScene) {
					m := s.machines[layout.troubled]
					s.browse(2)
					trouble.begin(s, m)
					for range 2 * noticedWithin / (200 * time.Millisecond) {
						s.client.do(s.nextPage())
						s.runFor(200 * time.Millisecond)
					}
					for _, m := range s.machines {
						if m.up() != nil {
							m.up().SetScripts(noScripts{})
						}
					}
					for _, w := range waits {
						if w.name == "ring" && m.slowSyncs.Load() != nil {
							break // the rest changes the ring: a voter syncs under a mutex, and simulated time stands while a goroutine waits for one
						}
						began := time.Now()
						err := w.run(s)
						took := time.Since(began)
						if i == 0 {
							withDead[w.name] = took
						}
						standard, isKnown := withDead[w.name]
						limit := standard + slack
						if err != nil && s.c.Mode == op.Strict {
							limit = max(limit, strictRefusal)
						}
						if isLate := isKnown && took > limit; isLate || err != nil && !w.needsAll {
							t.Errorf("%s has taken %v, and %v beside a dead node: %v", w.name, took, standard, err)
						}
					}
					s.net.Resume(m.index)
					if m.up() != nil {
						m.up().SetTransferRate(1 << 30)
					}
					if hang := m.slowSyncs.Load(); hang != nil {
						s.runFor(time.Until(hang.until))
					}
				})
			})
		}
	}
}

// Without elections, a node asks for a lead with a timestamp. Its clock has none once the stored bound is used up.
func TestFullNodeLetsOthersTakeItsLeads(t *testing.T) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		t.Run(fmt.Sprint(mode), func(t *testing.T) {
			runScene(t, func(c *Config) { withListeners(c); flushEverySecond(c); c.Mode, c.Timeout = mode, 0 }, func(s *scene) {
				s.awaitSettled()
				order := s.preferenceList("n")
				full, client := s.machines[order[0]], s.listen(order[1])
				other := "other"
				for s.preferenceList(other)[0] != order[2] {
					other += "+"
				}
				full.disk.SetCapacity(full.disk.Used())
				s.listen(order[2]).do("set " + other + " v")
				s.runFor(15 * time.Second)
				began := time.Now()
				if r := client.do("incr n"); r.String() != "1" || time.Since(began) > 500*time.Millisecond {
					t.Errorf("INCR gets %q after %v", r.Raw, time.Since(began))
				}
			})
		})
	}
}
