package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/node/status"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// line is a scene with two data centres of three machines. The even machines are in dc0.
type line struct {
	*scene
	keys []string
}

const (
	lineRoundTrip = 100 * time.Millisecond
	lineValues    = 100
	lineValueSize = 48 << 10 // so that pings and marks hardly count
)

func runLine(t *testing.T, change func(*Config), act func(*line)) {
	c := sceneConfig(*fromSeed)
	c.Machines, c.Members, c.Centres, c.PerCentre, c.N, c.Partitions = 6, 6, 2, 3, 6, 8
	c.Unrecorded, c.Period, c.Timeout, c.Mode, c.HintBytes, c.GossipStretch = true, time.Hour, 0, op.Sloppy, 0, 0
	if change != nil {
		change(&c)
	}
	inBubble(t, c, func(t *testing.T, c Config) {
		l := &line{scene: &scene{newWorld(c), t}}
		defer l.close()
		if !l.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		l.net.SetDistance(lineRoundTrip)
		l.runFor(20 * time.Second)
		if act(l); l.failed() {
			t.Error(l.failures)
		}
	})
}

// across calls fn with each way between the data centres.
func (l *line) across(fn func(from, to int)) {
	for a := range l.machines {
		for b := range l.machines {
			if a%2 != b%2 {
				fn(a, b)
			}
		}
	}
}

// write writes new keys at machine m, which is their primary.
func (l *line) write(m int, levels op.Levels, count int) {
	r := l.machines[m].up().Ring()
	for i := 0; count > 0; i++ {
		key := fmt.Sprint("k", len(l.keys), "-", i)
		if first := r.Replicas(r.PartitionOf(ring.TokenOf(0, []byte(key))))[0]; l.machineOf(first).index%2 == m%2 {
			l.request(m, levels, "set", key, "set", key, strings.Repeat("v", lineValueSize))
			l.keys, count = append(l.keys, key), count-1
		}
	}
}

// lacking returns how many keys are missing on the disks of some machines.
func (l *line) lacking(machines ...int) (n int) {
	for _, m := range machines {
		disk, err := l.machines[m].contents()
		if err != nil {
			l.t.Fatal(err)
		}
		for _, key := range l.keys {
			if disk.objects[key] == nil {
				n++
			}
		}
	}
	return n
}

// crossings returns how often the values have crossed the line during act.
func (l *line) crossings(act func()) float64 {
	bytes := 0
	l.across(func(a, b int) { bytes -= l.net.Bytes(a, b) })
	act()
	l.across(func(a, b int) { bytes += l.net.Bytes(a, b) })
	return float64(bytes) / float64(len(l.keys)*lineValueSize)
}

// cut has both data centres write on a line that has just broken, and mends it.
func (l *line) cut() {
	l.across(l.net.Block)
	l.write(0, nearby, lineValues/2)
	l.write(1, nearby, lineValues/2)
	l.runFor(10 * time.Second)
	if hints := l.pendingHints(); l.c.HintBytes == 0 && hints != lineValues {
		l.t.Errorf("%d writes have left %d hints", lineValues, hints)
	}
	if lags := l.lowestLags(); lags["dc0"] < 10*time.Second || lags["dc1"] < 10*time.Second {
		l.t.Errorf("during the cut the lags are %v", lags)
	}
	l.across(l.net.Unblock)
}

func TestValuesCrossOnce(t *testing.T) {
	need.Long(t)
	everywhere := []int{0, 1, 2, 3, 4, 5}
	for _, c := range []struct {
		name   string
		change func(*Config)
		before func(*line) // its traffic does not count
		act    func(*line)
		most   float64
	}{
		{name: "local writes", most: 1.2, act: func(l *line) { l.write(0, nearby, lineValues/2); l.write(1, nearby, lineValues/2) }},
		{name: "writes that wait for both", most: 1.2, act: func(l *line) { l.write(0, eachOne, lineValues) }},
		{name: "hints", most: 1.2, before: (*line).cut},
		{name: "repair", most: 1.2, change: func(c *Config) { c.HintBytes = 1 }, before: (*line).cut},
		{name: "lost acknowledgements", most: 1.2, act: func(l *line) {
			l.across(func(from, to int) {
				if from%2 == 1 {
					l.net.Block(from, to)
				}
			})
			l.write(0, nearby, lineValues)
			l.runFor(10 * time.Second)
			l.across(l.net.Unblock)
		}},
		{name: "read repair", most: 1.2, before: func(l *line) {
			l.across(l.net.Block)
			l.write(0, nearby, lineValues)
			l.runFor(10 * time.Second)
			l.across(l.net.Unblock)
		}, change: func(c *Config) { c.HintBytes = 1 }, act: (*line).readFirst},
		{name: "a distant replica is down", most: 1.2, act: func(l *line) {
			l.whileDown(1, func() { l.write(0, nearby, lineValues/2); l.write(0, eachOne, lineValues/2) })
		}},
		{name: "lost disks", most: 0.2, before: func(l *line) { l.write(0, nearby, lineValues); l.runFor(time.Second) }, act: func(l *line) {
			for m := range 2 {
				l.whileDown(m, func() { l.machines[m].disk, l.machines[m].lostData = newDisk(), true })
				l.runFor(5 * time.Second)
			}
		}},
		{name: "a new data centre", most: 1.2, before: func(l *line) {
			l.setReplicas(ring.DCReplicas{DC: "dc0", N: 3})
			l.runFor(time.Minute)
			l.write(0, nearby, lineValues)
		}, act: func(l *line) { l.setReplicas(ring.DCReplicas{DC: "dc0", N: 3}, ring.DCReplicas{DC: "dc1", N: 3}) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			runLine(t, c.change, func(l *line) {
				if c.before != nil {
					c.before(l)
				}
				crossed := l.crossings(func() {
					if c.act != nil {
						c.act(l)
					}
					l.runFor(15 * time.Second)
				})
				t.Logf("%.2f times the values", crossed)
				if lacking, lags := l.lacking(everywhere...), l.lowestLags(); crossed > c.most || lacking > 0 || len(lags) != 2 || max(lags["dc0"], lags["dc1"]) > time.Second {
					t.Errorf("%.2f times the values have crossed, %d copies are missing, and the lags are %v", crossed, lacking, lags)
				}
			})
		})
	}
}

// readFirst reads all keys from both data centres, before a comparison has found them.
func (l *line) readFirst() {
	reader := l.machines[0].up()
	l.await(time.Minute, "the line", func() bool {
		return !slices.ContainsFunc(reader.Nodes(), func(n status.Member) bool { return !n.Connected })
	})
	for _, key := range l.keys {
		reader.Requests.Submit(&op.Request{Op: l.ops["get"], Proto: 2, Key: []byte(key), Args: [][]byte{[]byte("get"), []byte(key)}, Levels: eachOne, Done: &sceneRequest{s: l.scene}})
	}
	reader.Requests.EndTurn()
	if l.runFor(time.Second); reader.Coordination.Metrics.Repairs.Load() < lineValues {
		l.t.Errorf("reads have made only %d repairs", reader.Coordination.Metrics.Repairs.Load())
	}
}

func (l *line) setReplicas(each ...ring.DCReplicas) {
	l.change(0, "replication", replan(ring.Replication{PerDC: each}))
	l.awaitQuiet()
}

// The writes that a node had on their way when it died have no hints. The lag shows them until they are repaired.
func TestLagCoversWritesOfADeadNode(t *testing.T) {
	need.Long(t)
	runLine(t, nil, func(l *line) {
		l.across(l.net.Block)
		l.write(0, nearby, 10)
		began := time.Now()
		for m := 0; m < 6; m += 2 {
			l.machines[m].kill()
			l.machines[m].start()
		}
		l.runFor(time.Second)
		l.across(l.net.Unblock)
		for range 100 {
			if lag, isKnown := l.lowestLags()["dc1"]; isKnown && lag < time.Since(began) {
				if l.lacking(1, 3, 5) > 20 {
					t.Errorf("dc1 lacks writes, and is shown %v behind", lag)
				}
				return
			}
			l.runFor(200 * time.Millisecond)
		}
		t.Errorf("the lags stay at %v", l.lowestLags())
	})
}

// Forwarded writes take longer than a node of the own data centre may, and that makes nobody suspect.
func TestDistanceCausesNoSuspicion(t *testing.T) {
	need.Long(t)
	runLine(t, nil, func(l *line) {
		l.net.SetDistance(2 * lineRoundTrip)
		l.runFor(30 * time.Second)
		for i := range 30 {
			l.listen(0).send(fmt.Sprint("incr k", i), nil)
		}
		for range 200 {
			l.runFor(10 * time.Millisecond)
			l.across(func(a, b int) {
				if state := l.machines[a].up().State(l.machines[b].id()); state != "alive" {
					t.Fatalf("n%d is %s for n%d", b, state, a)
				}
			})
		}
	})
}
