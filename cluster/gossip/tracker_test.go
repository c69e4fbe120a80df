package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/gossip"
)

// TestTrackerScripts runs events and checks the state after each. A line is "time event -> state";
// "tick" means that only time passes.
func TestTrackerScripts(t *testing.T) {
	for name, script := range map[string]string{
		"a new peer": `
			0s    gossip-alive -> suspect
			10ms  connected    -> alive
			20ms  disconnected -> suspect
			5s    tick         -> suspect
			5.02s tick         -> dead
			6s    connected    -> alive`,
		"never connected": `
			0s   disconnected -> suspect
			5s   tick         -> dead`,
		"gossip is first": `
			0s   connected    -> alive
			1s   gossip-dead  -> dead
			2s   disconnected -> dead
			3s   gossip-alive -> suspect
			4s   connected    -> alive`,
		"a new connection contradicts gossip": `
			0s   connected    -> alive
			1s   disconnected -> suspect
			2s   gossip-dead  -> dead
			100s connected    -> alive`,
		"an answer contradicts gossip": `
			0s   connected    -> alive
			1s   gossip-dead  -> dead
			2s   answered     -> alive`,
		"an answer without a connection contradicts nothing": `
			0s   connected    -> alive
			1s   disconnected -> suspect
			2s   gossip-dead  -> dead
			3s   answered     -> dead`,
		"a leaving peer is dead until it is connected again": `
			0s   connected    -> alive
			1s   parting      -> dead
			1.1s answered     -> dead
			1.2s gossip-alive -> dead
			1.3s gossip-dead  -> dead
			1.4s answered     -> dead
			1.5s tick         -> dead
			2s   disconnected -> dead
			3s   gossip-alive -> suspect
			4s   connected    -> alive`,
		"a silent peer is suspect until it answers": `
			0s   connected    -> alive
			1s   silent       -> suspect
			9s   tick         -> suspect
			9s   answered     -> alive`,
		"flapping holds longer each time, until it is stable": `
			0s     connected    -> alive
			1s     disconnected -> suspect
			1s     connected    -> alive
			2s     disconnected -> suspect
			2.1s   connected    -> suspect
			2.24s  tick         -> suspect
			2.25s  tick         -> alive
			3s     disconnected -> suspect
			3.1s   connected    -> suspect
			3.49s  tick         -> suspect
			3.5s   tick         -> alive
			4s     disconnected -> suspect
			4.1s   connected    -> suspect
			4.99s  tick         -> suspect
			5s     tick         -> alive
			65s    disconnected -> suspect
			65s    connected    -> alive`,
		"holding ends": `
			0s   connected    -> alive
			1s   flap-20      -> suspect
			4.9s tick         -> suspect
			5.1s tick         -> alive`,
	} {
		t.Run(name, func(t *testing.T) {
			tracker := gossip.NewTracker()
			for line := range strings.Lines(strings.TrimSpace(script)) {
				play(t, tracker, strings.Fields(line))
			}
		})
	}
}

func play(t *testing.T, tracker *gossip.Tracker, words []string) {
	t.Helper()
	at, err := time.ParseDuration(words[0])
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1000, 0).Add(at)
	before := tracker.State(1)
	events := map[string]gossip.Event{"connected": gossip.Connected, "disconnected": gossip.Disconnected, "gossip-alive": gossip.GossipAlive,
		"gossip-dead": gossip.GossipDead, "answered": gossip.Answered, "silent": gossip.Silent,
		"parting": gossip.Parting}
	switch e, known := events[words[1]]; {
	case words[1] == "tick":
		changes := tracker.Tick(now)
		if want := tracker.State(1) != before; (len(changes) == 1) != want {
			t.Fatalf("%v: changes %v", words, changes)
		}
	case words[1] == "flap-20":
		for range 20 {
			tracker.Observe(now, 1, gossip.Disconnected)
			tracker.Observe(now, 1, gossip.Connected)
		}
	case known:
		c, changed := tracker.Observe(now, 1, e)
		if before != gossip.Dead && changed != (before != c.To) || changed && c.From == c.To {
			t.Fatalf("%v: change %+v %v", words, c, changed)
		}
	default:
		t.Fatalf("unknown event in %v", words)
	}
	if got := tracker.State(1).String(); got != words[3] {
		t.Fatalf("%v: it is %s", words, got)
	}
}

func TestTrackerUnknownPeer(t *testing.T) {
	tracker := gossip.NewTracker()
	if tracker.State(9) != gossip.Dead || tracker.P95(9) != 0 {
		t.Error("a peer nothing was observed of is not dead")
	}
	now := time.Unix(0, 0)
	if _, changed := tracker.Answered(now, 9, time.Second); changed {
		t.Error("an answer of an unknown peer added it")
	}
}

func TestTrackerConcurrently(t *testing.T) {
	tracker := gossip.NewTracker()
	now := time.Unix(0, 0)
	tracker.Observe(now, 1, gossip.Connected)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range 2000 {
				tracker.Answered(now, 1, time.Duration(i)*time.Microsecond)
				tracker.Observe(now, 1, gossip.Silent)
				tracker.State(1)
				tracker.P95(1)
				tracker.Tick(now)
			}
		})
	}
	wg.Wait()
	tracker.Answered(now, 1, 0)
	if tracker.State(1) != gossip.Alive {
		t.Error(tracker.State(1))
	}
}

func TestTrackerDoesNotAllocate(t *testing.T) {
	tracker := gossip.NewTracker()
	now := time.Unix(0, 0)
	tracker.Observe(now, 1, gossip.Connected)
	if n := testing.AllocsPerRun(1000, func() {
		tracker.Answered(now, 1, time.Millisecond)
		tracker.State(1)
		tracker.P95(1)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestLatencyAccuracy(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		var l gossip.Latency
		var all []time.Duration
		scale := time.Duration(1 << (15 + r.IntN(15)))
		for range latencySample {
			d := time.Duration(r.ExpFloat64() * float64(scale))
			l.Record(d)
			all = append(all, d)
		}
		slices.Sort(all)
		truth := all[len(all)*95/100]
		if got := l.P95(); got < truth*8/10 || got > truth*3/2+16*time.Microsecond {
			t.Errorf("seed %d: %v, the truth is %v", seed, got, truth)
		}
	}
}

const latencySample = 960 // a multiple of latencyEvery, within one window

func TestLatencyForgets(t *testing.T) {
	var l gossip.Latency
	for range 10_000 {
		l.Record(time.Second)
	}
	for range 5_000 {
		l.Record(time.Millisecond)
	}
	if got := l.P95(); got > 2*time.Millisecond {
		t.Errorf("after 5000 fast answers it is still %v", got)
	}
	l.Record(-time.Second)
	l.Record(1 << 62)
}

func BenchmarkTrackerAnswered(b *testing.B) {
	tracker := gossip.NewTracker()
	now := time.Unix(0, 0)
	tracker.Observe(now, 1, gossip.Connected)
	b.ReportAllocs()
	for b.Loop() {
		tracker.Answered(now, 1, time.Millisecond)
	}
}

func ExampleTracker() {
	tracker := gossip.NewTracker()
	now := time.Unix(0, 0)
	tracker.Observe(now, 7, gossip.Connected)
	fmt.Println(tracker.State(7))
	tracker.Observe(now.Add(time.Second), 7, gossip.Disconnected)
	fmt.Println(tracker.State(7))
	fmt.Println(tracker.Tick(now.Add(7 * time.Second))[0].To)
	// Output:
	// alive
	// suspect
	// dead
}
