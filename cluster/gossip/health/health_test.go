package health

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const fast = 300 * time.Microsecond

func ringOf(t *testing.T, dcs ...string) *ring.Ring {
	t.Helper()
	var members []ring.Member
	for i, dc := range dcs {
		name := fmt.Sprint("n", i+1)
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: name, DC: dc, Rack: name, Weight: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 64, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// ward is a cluster of monitors. Each of them gets an answer from every other one in each round.
type ward struct {
	monitors map[ring.NodeID]*Monitor
	reports  map[ring.NodeID]Report
	// rtt returns the round trip of a ping.
	rtt func(from, to ring.NodeID) time.Duration
}

func inWard(t *testing.T, dcs []string, act func(t *testing.T, w *ward)) {
	r := ringOf(t, dcs...)
	synctest.Test(t, func(t *testing.T) {
		w := &ward{map[ring.NodeID]*Monitor{}, map[ring.NodeID]Report{}, slowTo(0, 0)}
		for _, member := range r.Members {
			self := member.ID
			w.monitors[self] = New(Options{
				Self: self, Ring: func() *ring.Ring { return r }, Own: func() Report { return w.report(self) },
				Ping: func(ring.NodeID) {}, Unanswered: func(ring.NodeID) time.Duration { return 0 },
				Tell:    func(id ring.NodeID, body []byte) { _, _ = w.monitors[id].Serve(t.Context(), self, body) },
				SetSkew: func(ring.NodeID, time.Duration) {}, SetOutlier: func(ring.NodeID, bool) {}, Name: ring.NodeID.String,
			})
		}
		w.pass(2 * time.Second)
		act(t, w)
	})
}

func (w *ward) report(id ring.NodeID) Report {
	r := w.reports[id]
	r.Clock = hlc.FromTime(time.Now())
	return r
}

// pass plays rounds for some time.
func (w *ward) pass(d time.Duration) {
	ids := slices.Sorted(maps.Keys(w.monitors))
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(liveness.QuickEvery) {
		for _, from := range ids {
			m := w.monitors[from]
			for _, to := range ids {
				if to != from {
					m.Reported(to, w.rtt(from, to), w.report(to).Append(nil))
				}
			}
			m.act(m.decide(time.Now()))
		}
	}
}

// lose ends the connections of a node.
func (w *ward) lose(id ring.NodeID) {
	for other, m := range w.monitors {
		if other != id {
			m.Lost(id)
			w.monitors[id].Lost(other)
		}
	}
}

func (w *ward) expect(t *testing.T, when string, want ...Finding) {
	t.Helper()
	for id, m := range w.monitors {
		if got := m.Findings(); !slices.Equal(got, want) {
			t.Errorf("%s, node %v finds %v, want %v", when, id, got, want)
		}
	}
}

func slowTo(id ring.NodeID, d time.Duration) func(from, to ring.NodeID) time.Duration {
	return func(from, to ring.NodeID) time.Duration {
		if from == id || to == id {
			return d
		}
		return fast
	}
}

var three = []string{"a", "a", "a"}

// Idle nodes report no wait, however slow their disks are.
func TestEquallySlowDisksMakeNoOutlier(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		slow := Report{Disk: time.Second}
		w.reports = map[ring.NodeID]Report{1: slow, 2: slow, 3: slow}
		w.pass(time.Second)
		w.reports = map[ring.NodeID]Report{1: slow}
		w.pass(liveness.Limit / 2)
		w.expect(t, "beside disks that were as slow")
		w.pass(liveness.Limit)
		w.expect(t, "once that is long ago", Finding{Node: 1, Cause: Disk})
	})
}

func TestWhatMakesAnOutlier(t *testing.T) {
	const slow = 50 * time.Millisecond
	between := func(isSlow func(from, to ring.NodeID) bool) func(from, to ring.NodeID) time.Duration {
		return func(from, to ring.NodeID) time.Duration {
			if isSlow(from, to) {
				return slow
			}
			return fast
		}
	}
	for _, c := range []struct {
		name   string
		dcs    []string
		rtt    func(from, to ring.NodeID) time.Duration
		report Report // of node 3
		want   Cause  // at node 3
	}{
		{"its link", three, slowTo(3, slow), Report{}, Link},
		{"its disk", three, slowTo(3, fast), Report{Disk: slow}, Disk},
		{"its processor", three, slowTo(3, slow), Report{Late: slow}, Processor},
		{"its link among five", []string{"a", "a", "a", "a", "a"}, slowTo(3, slow), Report{}, Link},
		{"a delay that clients hardly notice", three, slowTo(3, liveness.LeastLate), Report{}, None},
		{"more work than others", three, slowTo(3, slow), Report{Late: slow, Work: time.Second}, None},
		{"more work and a very slow link", three, slowTo(3, liveness.QuietAfter+slow), Report{Work: time.Second}, Link},
		{"more work and a slow link", three, slowTo(3, slow), Report{Work: 2 * time.Second, Busy: slow / 10}, Link},
		{"more work in long turns", three, slowTo(3, slow), Report{Work: time.Second, Busy: slow}, None},
		{"more work for its disk", three, slowTo(3, fast), Report{Work: time.Second, Disk: slow}, None},
		{"even load", three, between(func(_, _ ring.NodeID) bool { return true }), Report{}, None},
		{"one link of two nodes", three, between(func(from, to ring.NodeID) bool { return from+to == 4 }), Report{}, None},
		{"distance", []string{"a", "a", "b"}, slowTo(3, slow), Report{}, None},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWard(t, c.dcs, func(t *testing.T, w *ward) {
				w.rtt, w.reports[3] = c.rtt, c.report
				if w.pass(3 * time.Second); c.want == None {
					w.expect(t, "after 3 s")
				} else {
					w.expect(t, "after 3 s", Finding{Node: 3, Cause: c.want})
				}
			})
		})
	}
}

func TestOverloadMakesNoOutlier(t *testing.T) {
	const slow, limit = 80 * time.Millisecond, 150 * time.Millisecond
	busy, throttled := Report{Work: limit}, Report{Work: limit, Late: slow}
	for _, c := range []struct {
		name         string
		isCrowded    bool
		rtt          time.Duration
		judges, node Report
		want         Cause
	}{
		{"clients wait at the judges", true, 2 * liveness.QuietAfter, busy, throttled, None},
		{"all are at their limit", false, slow, throttled, throttled, None},
		{"it has a little more work, and is at its limit", false, slow, Report{Work: limit - limit/10}, throttled, None},
		{"it gets far less processor time", true, slow, throttled, Report{Work: limit / 4, Late: slow}, Processor},
		{"its disk makes clients wait", true, fast, busy, Report{Work: limit, Disk: slow}, Disk},
		{"its link makes clients wait", true, slow, busy, busy, Link},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWard(t, three, func(t *testing.T, w *ward) {
				w.rtt, w.reports = slowTo(3, c.rtt), map[ring.NodeID]Report{1: c.judges, 2: c.judges, 3: c.node}
				for _, m := range w.monitors {
					m.o.Crowded = func() bool { return c.isCrowded }
				}
				if w.pass(3 * time.Second); c.want == None {
					w.expect(t, "after 3 s")
				} else {
					w.expect(t, "after 3 s", Finding{Node: 3, Cause: c.want})
				}
			})
		})
	}
}

func TestOutlierStaysBackLongerAfterARelapse(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		for _, hold := range []time.Duration{liveness.LeastHold, 2 * liveness.LeastHold, 4 * liveness.LeastHold} {
			w.rtt = slowTo(3, 50*time.Millisecond)
			w.pass(3 * time.Second)
			w.rtt = slowTo(0, 0)
			w.pass(hold - time.Second)
			w.expect(t, fmt.Sprint("before ", hold), Finding{Node: 3, Cause: Link})
			w.pass(2 * time.Second)
			w.expect(t, fmt.Sprint("after ", hold))
		}
	})
}

func TestNodeThatIsIllNowComesBeforeOneThatWas(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		for _, id := range []ring.NodeID{1, 3} {
			w.rtt = slowTo(id, 50*time.Millisecond)
			w.pass(5 * time.Second)
			w.expect(t, "after 5 s", Finding{Node: id, Cause: Link})
		}
	})
}

func TestOnlyRepeatedFailuresMakeANodeUnsteady(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		for range 3 {
			w.monitors[1].Parting(3)
			w.monitors[2].Parting(3)
			w.lose(3)
			w.pass(time.Second)
		}
		w.expect(t, "after orderly restarts")
		w.rtt = slowTo(3, time.Minute)
		w.pass(liveness.QuickEvery)
		w.rtt = slowTo(0, 0)
		w.pass(liveness.StallsWithin)
		w.expect(t, "after one pause")
		w.lose(3)
		w.pass(time.Second)
		w.expect(t, "after one kill")
		w.lose(3)
		w.pass(time.Second)
		w.expect(t, "after two kills", Finding{Node: 3, Cause: Unsteady})
	})
}

func TestStallsThatAllNodesHaveAreExcused(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		stall := func(id ring.NodeID, times int) {
			for range times {
				for judge, m := range w.monitors {
					if judge != id {
						m.Reported(id, liveness.StallAfter, w.report(id).Append(nil))
					}
				}
			}
			w.pass(2 * liveness.QuickEvery)
		}
		stall(1, 1)
		stall(2, 1)
		stall(3, liveness.UnsteadyStalls+1)
		w.expect(t, "after a few stalls more than the others")
		stall(3, 1)
		w.expect(t, "after a further one", Finding{Node: 3, Cause: Unsteady})
	})
}

func TestOneSilenceConfirmsTheOpinionOfAnotherJudge(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		for range liveness.UnsteadyStalls {
			w.monitors[1].Reported(3, liveness.StallAfter, w.report(3).Append(nil))
		}
		w.pass(liveness.QuickEvery)
		w.expect(t, "after the stalls of one link")
		w.monitors[2].noteSilence(3, liveness.LostAfter)
		w.pass(2 * liveness.QuickEvery)
		w.expect(t, "after a silence at the other judge", Finding{Node: 3, Cause: Unsteady})
	})
}

func TestSilenceOfANewConnectionCounts(t *testing.T) {
	for silence, want := range map[time.Duration][]Finding{liveness.LostAfter - 1: nil, liveness.LostAfter: {{Node: 3, Cause: Unsteady}}} {
		inWard(t, three, func(t *testing.T, w *ward) {
			w.lose(3)
			w.monitors[1].noteSilence(3, silence)
			w.monitors[2].noteSilence(3, silence)
			w.pass(2 * liveness.QuickEvery)
			w.expect(t, fmt.Sprint("after ", silence), want...)
		})
	}
}

func TestDiskThatStandsStillMakesAnOutlierAtOnce(t *testing.T) {
	const long = liveness.LostAfter
	for name, c := range map[string]struct {
		reports []Report
		want    []Finding
	}{
		"one wait that goes on":  {[]Report{{Disk: long - liveness.QuickEvery}, {Disk: long}}, []Finding{{Node: 3, Cause: Disk}}},
		"a shorter one":          {[]Report{{Disk: long / 2}, {Disk: long - time.Millisecond}}, nil},
		"a pause of the process": {[]Report{{Disk: 2 * long}, {Disk: 2 * long}, {}}, nil},
		"a wait for a processor": {[]Report{{Disk: long}, {Disk: 2 * long, Late: liveness.LongWait}}, nil},
	} {
		inWard(t, three, func(t *testing.T, w *ward) {
			for _, w.reports[3] = range c.reports {
				w.pass(liveness.QuickEvery)
			}
			w.reports[3] = Report{}
			w.pass(liveness.QuickEvery)
			w.expect(t, "after "+name, c.want...)
		})
	}
}

func TestAnswerWithoutAReportMakesNoOutlier(t *testing.T) {
	inWard(t, three, func(t *testing.T, w *ward) {
		m := w.monitors[1]
		for range liveness.Window {
			m.Reported(3, time.Second, nil)
		}
		if a := m.decide(time.Now()); len(a.body) > 0 {
			t.Errorf("it tells %x", a.body)
		}
	})
}

func TestSkew(t *testing.T) {
	const ms, unchanged = time.Millisecond, time.Hour
	now := time.UnixMilli(1e12)
	for _, c := range []struct{ reported, rtt, want time.Duration }{
		{0, 0, 0}, {500 * ms, 0, 0}, {-500 * ms, 0, 0}, {501 * ms, 0, 501 * ms}, {-501 * ms, 0, -501 * ms},
		{-2000 * ms, 100 * ms, -1900 * ms},
		{-550 * ms, 100 * ms, unchanged}, {450 * ms, 100 * ms, unchanged}, {-3000 * ms, 3000 * ms, unchanged},
	} {
		leading := Report{Clock: hlc.FromTime(now.Add(time.Hour)), Wall: now.Add(c.reported).UnixNano()}
		if got := leading.skewAfter(unchanged, Report{Clock: hlc.FromTime(now), Wall: now.UnixNano()}, c.rtt); got != c.want {
			t.Errorf("%v ahead after %v: %v, want %v", c.reported, c.rtt, got, c.want)
		}
	}
}

func TestBytes(t *testing.T) {
	r := Report{Clock: 300, Disk: time.Microsecond, Late: 2 * time.Microsecond, Work: 3 * time.Microsecond, Busy: 4 * time.Microsecond, Wall: 5, Slowest: 6}
	if b := r.Append(nil); string(b) != "\xac\x02\x01\x02\x03\x04\x05\x06" {
		t.Errorf("report %x", b)
	} else if got, ok := decodeReport(append(b, 9)); !ok || got != r {
		t.Errorf("with a later field it reads as %v, %v", got, ok)
	} else if _, ok := decodeReport(b[:4]); ok {
		t.Error("a short report is taken")
	}
	all := opinions{2: {Disk, true}}
	if b := all.encode(); string(b) != "\x00\x00\x00\x00\x00\x00\x00\x02\x02\x01" {
		t.Errorf("opinions %x", b)
	} else if got, ok := decodeOpinions(b); !ok || !maps.Equal(got, all) {
		t.Errorf("they read as %v, %v", got, ok)
	} else if _, ok := decodeOpinions(b[1:]); ok {
		t.Error("short opinions are taken")
	}
}

// The cost of a late answer does not grow with the cluster.
func TestQuickPingsGoToFewNodes(t *testing.T) {
	inWard(t, slices.Repeat([]string{"a"}, 12), func(t *testing.T, w *ward) {
		m := w.monitors[1]
		if len(m.judged) <= witnesses+1 {
			t.Fatalf("it judges only %v", m.judged)
		}
		for _, late := range m.judged {
			m.Waited(late, time.Second)
			if got := m.decide(time.Now()).ping; !slices.Contains(got, late) || len(got) < witnesses || len(got) > witnesses+1 {
				t.Errorf("after a late answer of node %v it pings %v", late, got)
			}
			time.Sleep(liveness.QuickFor + time.Millisecond)
			if got := m.decide(time.Now()).ping; len(got) > 0 {
				t.Errorf("later it still pings %v", got)
			}
		}
	})
}

func TestLateAnswerOfAnUnjudgedNodeCostsNothing(t *testing.T) {
	inWard(t, []string{"a", "a", "a", "b"}, func(t *testing.T, w *ward) {
		if n := testing.AllocsPerRun(10, func() { w.monitors[1].Waited(4, time.Second) }); n > 0 {
			t.Errorf("it is compared with the other nodes, in %v allocations", n)
		}
	})
}

func TestStarvedJudgeCausesNoWork(t *testing.T) {
	inWard(t, slices.Repeat([]string{"a"}, 12), func(t *testing.T, w *ward) {
		m, isStarved := w.monitors[1], true
		m.o.Starved = func() bool { return isStarved }
		ill := m.judged[0]
		w.rtt = slowTo(ill, 50*time.Millisecond)
		w.pass(3 * time.Second)
		if pings := m.decide(time.Now()).ping; len(pings) > 0 || len(m.opinions[1]) > 0 {
			t.Errorf("it pings %v, and tells %v", pings, m.opinions[1])
		}
		w.expect(t, "by the other judges", Finding{Node: ill, Cause: Link})
		isStarved = false
		if w.pass(3 * time.Second); m.opinions[1][ill].cause != Link {
			t.Errorf("with enough time it tells %v", m.opinions[1])
		}
	})
}
