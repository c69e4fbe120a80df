package soak

import (
	"context"
	"flag"
	"sync"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

var length = flag.Duration("for", 4*time.Second, "length of the run; growth is judged from "+shortestJudged.String()+" on")

// shortestJudged is the shortest run whose first sixth reaches the steady state.
const shortestJudged = 20 * time.Minute

func TestMain(m *testing.M) { process.Main(m) }

// workload is a client with a model of its data.
type workload interface {
	// step sends a few commands, and checks their replies.
	step()
	// finish checks all the data.
	finish()
}

// load is a workload at a fixed rate.
type load struct {
	workload
	client *client
	every  time.Duration
}

func newLoads(t *testing.T, nodes []*process.Node) (loads []load) {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.Client)
	}
	visitEvery := 50 * time.Millisecond
	if *length < time.Minute {
		visitEvery /= 5 // so that commands meet the restarts
	}
	// A user comes back after two thirds of a session's life on average, so a fifth of the visits find it expired.
	life := min(*length/4, 30*time.Second)
	c := newClient(t, "sessions", addresses)
	loads = append(loads, load{&sessions{client: c, life: life, users: make([]session, 1+life*2/3/visitEvery)}, c, visitEvery})
	for _, prefix := range []string{"", strictPrefix} {
		c = newClient(t, prefix+"queue", addresses)
		loads = append(loads, load{newQueue(c, prefix+"{jobs}"), c, 6 * visitEvery})
		c = newClient(t, prefix+"stream", addresses)
		loads = append(loads, load{newStream(c, prefix+"events"), c, 8 * visitEvery})
	}
	return loads
}

func (l load) run(ctx context.Context) {
	for tick := time.Tick(l.every); ctx.Err() == nil; <-tick {
		l.step()
	}
}

// restart makes the restart of the given number. Four in a row stop and kill each node but the first.
func restart(nodes []*process.Node, number int, outage time.Duration) {
	n := nodes[1+number%2]
	if number%4 == 0 || number%4 == 3 {
		n.Stop()
	} else {
		n.Kill()
	}
	time.Sleep(outage) // the others collect hints
	n.Start()
}

func TestSoak(t *testing.T) {
	need.Long(t)
	nodes := process.Cluster(t, 3, process.Dynamo, "storage.memtable_size=1MiB", "storage.cache_size=2MiB", "storage.scrub_period=2m",
		"repair.period=30s", "repair.tombstone_age=10s", "replication.strict_prefixes="+strictPrefix)
	loads := newLoads(t, nodes)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop := func() { cancel(); running.Wait() }
	defer stop()
	for _, l := range loads {
		running.Go(func() { l.run(ctx) })
	}
	samples := watch(t, nodes, loads)
	stop()

	for _, l := range loads {
		l.finish()
		c := l.client
		t.Logf("%s: %d commands, %d failed", c.name, c.commands, c.failures)
		if *length >= shortestJudged && c.failures > c.commands/100 {
			t.Errorf("%s: more than one command in a hundred has failed", c.name)
		}
	}
	keep(t, "samples.csv", samples.csv())
	keep(t, "late.heap", heapProfile(t, nodes[0]))
	if *length >= shortestJudged {
		samples.judge(t, *length)
	} else {
		t.Logf("The data was checked. To judge growth, a run needs %v.", shortestJudged)
	}
}

// watch measures and restarts the nodes until the run is over, or has failed.
func watch(t *testing.T, nodes []*process.Node, loads []load) record {
	restarts := 24 // four in each sixth
	if *length < shortestJudged {
		restarts = 2
	}
	between := *length / time.Duration(restarts)
	samples, began, done, sixths := record{}, time.Now(), 0, 0
	for tick := time.Tick(max(*length/360, time.Second/2)); !t.Failed(); <-tick {
		at := time.Since(began)
		for _, n := range nodes {
			samples.measureNode(t, n, at)
		}
		for _, l := range loads {
			samples.measureClient(l.client, at)
		}
		if at > *length*time.Duration(sixths+1)/6 {
			if sixths++; sixths == 1 {
				keep(t, "early.heap", heapProfile(t, nodes[0]))
			}
			t.Logf("%v, %d restarts", at.Round(time.Second), done)
		}
		if done < restarts && at > between*time.Duration(done)+between/2 {
			restart(nodes, done, min(between/8, 10*time.Second))
			process.AwaitAll(t, nodes)
			done++
		} else if at >= *length {
			break
		}
	}
	return samples
}
