package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fake is node a of a cluster. A member without vitals hangs, and the member "refuses" has none.
type fake struct {
	mu     sync.Mutex
	view   View
	sample Sample
	vitals map[string]Vitals
	asked  int

	samples int
}

func watch(t *testing.T, vitals map[string]Vitals, names ...string) (*fake, *Monitor) {
	f := &fake{view: View{Self: "a", Epoch: 1, Partitions: 1}, vitals: vitals}
	for _, name := range names {
		f.view.Members = append(f.view.Members, Member{ID: name, Name: name, Self: name == "a", State: alive})
	}
	m := Start(f)
	t.Cleanup(m.Stop)
	time.Sleep(sampleEvery / 2) // changes come between two samples, wherever package tick puts those
	return f, m
}

// change changes the node, and lets the monitor notice it.
func (f *fake) change(do func()) {
	f.mu.Lock()
	do()
	f.mu.Unlock()
	time.Sleep(sampleEvery)
	synctest.Wait()
}

func (f *fake) View(bool) View {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := f.view
	v.Members = slices.Clone(v.Members)
	return v
}

func (f *fake) Sample() Sample {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.samples++
	return f.sample
}

func (f *fake) Keys() *int64 { return nil }

func (f *fake) Activity() ([]Work, []HotKey, []SlowCommand) {
	return nil, []HotKey{{Token: 1, Key: "here", Reads: 30}, {Token: 2, Key: "both", Reads: 20}}, nil
}

func (f *fake) Ask(ctx context.Context, id string) ([]byte, error) {
	f.mu.Lock()
	f.asked++
	f.mu.Unlock()
	if v, ok := f.vitals[id]; ok {
		return json.Marshal(v)
	}
	if id == "refuses" {
		return nil, errors.New("refused")
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func equal(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestEventsAreRecordedWhileNobodyWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a", "b", "c")
		for _, do := range []func(){
			func() { f.view.Members[1].State = dead },
			func() { f.sample.Total.Timeouts = 2 },
			func() { f.view.Members[1].State = alive },
			func() { f.sample.Delivered = map[string]uint64{"b": 10} },
			func() { f.sample.Delivered = map[string]uint64{"b": 25} },
		} {
			f.change(do)
			time.Sleep(unwatchedEvery - sampleEvery)
		}
		time.Sleep(2 * time.Minute)
		f.change(func() { f.view.Members = f.view.Members[:2] })
		if f.asked != 0 {
			t.Errorf("%d requests without a page", f.asked)
		}
		var got []string
		for _, e := range slices.Backward(m.Overview(t.Context(), 0).Events) {
			got = append(got, e.Text)
		}
		equal(t, got, "a started", "b is dead", "a answered 2 requests with TIMEOUT in the last minute", "b is alive",
			"a delivered 25 missed writes to b", "Resolved on a: Requests time out", "c left the cluster")
	})
}

func TestSamplesAreRareWhileNobodyWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a")
		samplesIn := func(d time.Duration) (n int) {
			f.change(func() { f.samples = 0 })
			time.Sleep(d - sampleEvery)
			f.change(func() { n = f.samples })
			return n
		}
		if n := samplesIn(time.Minute); n > 31 {
			t.Errorf("%d samples in a minute without a page", n)
		}
		f.change(func() { f.sample.Total.Timeouts = 2 })
		if o := m.Overview(t.Context(), 0); len(o.Problems) == 0 {
			t.Error("the first overview is out of date")
		}
		if n := samplesIn(5 * time.Second); n != 10 {
			t.Errorf("%d samples in 5 s after an overview", n)
		}
	})
}

func TestNodeHasTimeToGetReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a")
		latest := func() []string { return []string{m.Overview(t.Context(), 0).Events[0].Text} }
		f.change(func() { f.sample.NotReady = "no ring" })
		equal(t, latest(), "a started")
		time.Sleep(startTime)
		equal(t, latest(), "a is not ready: no ring")
	})
}

func TestOverviewCombinesMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, map[string]Vitals{"b": {
			Figures: Figures{Hints: map[string]int64{"c": 4}}, Dead: []string{"c", "refuses"},
			Findings: []Finding{{notReady, "b is not ready"}}, Hot: []HotKey{{Token: 2, Key: "both", Reads: 20}},
		}}, "a", "b", "c", "hangs", "refuses")
		time.Sleep(2 * agreeWithin)
		f.change(func() { f.view.Members[2].State, f.sample.Hints = dead, map[string]int64{"c": 3} })
		f.change(func() { f.view.Overdue = 1 })
		o := m.Overview(t.Context(), 0)
		var got []string
		for _, p := range o.Problems {
			got = append(got, p.Cases...)
		}
		equal(t, got, "b is not ready", "c is dead", "cluster.remove_after has passed for 1 node",
			"hangs does not report its figures", "refuses does not report its figures", "refuses is dead for b, but alive for a",
			"other nodes store 7 hints for c")
		if got := fmt.Sprint(o.Hot); got != "[{2 both 0 40 0  false} {1 here 0 30 0  false}]" || o.Members[4].Figures != nil {
			t.Errorf("hot keys %s, member %+v", got, o.Members[4])
		}
	})
}

func TestManyPagesShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, map[string]Vitals{"b": {}}, "a", "b", "hangs")
		var pages sync.WaitGroup
		began := time.Now()
		for range 50 {
			pages.Go(func() { m.Overview(t.Context(), 0) })
		}
		pages.Wait()
		if took := time.Since(began); f.asked != 2 || took >= time.Second {
			t.Errorf("%d requests in %v", f.asked, took)
		}
		began = time.Now()
		if m.Overview(t.Context(), 0); time.Since(began) > refreshWait {
			t.Errorf("a hanging member delays the next overview by %v", time.Since(began))
		}
	})
}

func TestAdviceToDouble(t *testing.T) {
	if memberFindings(&View{}).has(fewPartitions) || !memberFindings(&View{FewPartitions: "a has 3"}).has(fewPartitions) {
		t.Error("the problem does not follow the advice")
	}
}

func TestNoFurtherNodeMayStop(t *testing.T) {
	for s, want := range map[*Sample]bool{{}: false, {Figures: Figures{Lacking: 1}}: true, {WaitsToStop: "b is down"}: true} {
		if got := nodeFindings("a", s, Counters{}).has(noSpareNode); got != want {
			t.Errorf("%+v: %v", s, got)
		}
	}
}

func TestAdviceToPreferANode(t *testing.T) {
	for _, c := range []struct {
		all, spread uint64
		toPrefer    string
		advised     bool
	}{{1000, 900, "a", true}, {2000, 900, "a", false}, {10, 10, "a", false}, {1000, 900, "", false}} {
		s := &Sample{Total: Counters{Transactions: c.all, SpreadScripts: c.spread}, ToPrefer: c.toPrefer}
		if found := nodeFindings("b", s, Counters{}); found.has(scriptsWait) != c.advised {
			t.Errorf("%+v: %v", c, found)
		}
	}
}

func TestLagIsAProblemWhenLongOrUnknown(t *testing.T) {
	short, long := 0.4, 61.5
	got := memberFindings(&View{DataCentres: []DataCentre{
		{Name: "a", Lag: &short, WaitsFor: "b1"}, {Name: "b", Lag: &long, WaitsFor: "a1"}, {Name: "c", WaitsFor: "a2"}, {Name: "new"},
	}})
	want := findings{
		{dcBehind, "b may lack the writes of the last 62 s, such as those of a1"},
		{dcBehind, "it is not known yet which writes of a2 have reached c"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v", got)
	}
}

func TestLastingTroubleOfTheBackgroundShows(t *testing.T) {
	f := nodeFindings("a", &Sample{FailingJobs: []string{"compaction has failed"}, LostRanges: 2, CacheOverflows: true}, Counters{})
	if !f.has(jobFailing) || !f.has(damage) || !f.has(cacheBacklog) {
		t.Errorf("the findings are %v", f)
	}
}

func TestFailoversAndLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a", "b")
		a, b := &f.view.Members[0], &f.view.Members[1]
		f.change(func() { f.view.HasOneLeader, b.Leads, f.sample.Total.Latency = true, 1, []int64{5, 0} })
		f.change(func() { b.State, b.Leads = dead, 0 })
		f.change(func() { a.Leads, f.sample.Total.Latency = 1, []int64{6, 2} })
		o := m.Overview(t.Context(), 0)
		if got := o.Members[0].Figures.Latency; !slices.Equal(got, []int64{1, 2}) {
			t.Errorf("the last second has the latencies %v", got)
		}
		time.Sleep(leadTime)
		equal(t, []string{o.Leader, m.Overview(t.Context(), 0).Events[0].Text}, "a", "Failover: a took the lead from b")
	})
}

// Node a is named as the leader until it notices that c has failed together with b.
func TestLastNodeTakesNoLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a", "b", "c")
		a, b, c := &f.view.Members[0], &f.view.Members[1], &f.view.Members[2]
		f.change(func() { f.view.HasOneLeader, b.Leads = true, 1 })
		f.change(func() { b.State, b.Leads, a.Leads = dead, 0, 1 })
		f.change(func() { c.State, f.view.Quorums.Lost = dead, 1 })
		time.Sleep(2 * leadTime)
		o := m.Overview(t.Context(), 0)
		got := []string{o.Leader}
		for _, e := range o.Events {
			got = append(got, e.Text)
		}
		equal(t, got, "", "c is dead", "b is dead", "a started")
	})
}

func TestRatesOfErrorsAndLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a")
		after := func(total Counters) string {
			f.change(func() { f.sample.Total = total })
			defer time.Sleep(2 * time.Second)
			own := m.Overview(t.Context(), 0).Members[0].Figures
			return fmt.Sprint(own.Errors, own.Failures, own.Hits, own.Misses)
		}
		m.Overview(t.Context(), 0) // a page is open
		time.Sleep(2 * time.Second)
		equal(t, []string{
			after(Counters{Errors: map[string]uint64{"ERR": 2, "NOQUORUM": 80}, Failures: 80, Hits: 30, Misses: 10}),
			after(Counters{Errors: map[string]uint64{"ERR": 2, "NOQUORUM": 85}, Failures: 85, Hits: 30, Misses: 11}),
			after(Counters{Errors: map[string]uint64{"ERR": 1}, Hits: 3}), // CONFIG RESETSTAT
		}, "map[ERR:2 NOQUORUM:80] 80 30 10", "map[NOQUORUM:5] 5 0 1", "map[ERR:1] 0 3 0")
	})
}

func TestOneMoreFailureIsAProblemOnceANodeIsDown(t *testing.T) {
	for _, c := range []struct {
		state   string
		quorums Quorums
		want    []string
	}{
		{alive, Quorums{Tight: 8, HangsOnOne: true}, nil},
		{dead, Quorums{}, nil},
		{dead, Quorums{Tight: 8, HangsOnOne: true}, []string{"one more failure would stop the cluster"}},
		{suspect, Quorums{Tight: 5}, []string{"5 partitions can lose no further node"}},
	} {
		var got []string
		for _, f := range memberFindings(&View{Quorums: c.quorums, Members: []Member{{State: c.state}}}) {
			if f.Condition == noSpareNode {
				got = append(got, f.Text)
			}
		}
		equal(t, got, c.want...)
	}
}

func TestSlowCommandsComeByTheirRunTimes(t *testing.T) {
	now := time.Now()
	all := []SlowCommand{{Command: "of yesterday", At: now.Add(-24 * time.Hour), Ran: 9}, {Command: "cause", At: now.Add(-time.Second), Ran: 2}}
	for i := range 2 * MaxSlow {
		all = append(all, SlowCommand{Command: fmt.Sprint("victim ", i), At: now.Add(time.Duration(i)), Seconds: 3})
	}
	ranked := RankSlow(all)
	equal(t, []string{ranked[0].Command, ranked[1].Command, ranked[MaxSlow-1].Command}, "cause", "victim 19", "victim 11")
}

func TestManyElectionsAreAProblem(t *testing.T) {
	for partitions, want := range map[int]bool{1: true, 8: false} {
		s := &Sample{Total: Counters{Elections: 120}, RingPartitions: partitions}
		if found := nodeFindings("b", s, Counters{Elections: 100}); found.has(manyElections) != want {
			t.Errorf("%d partitions: %v", partitions, found)
		}
	}
}
