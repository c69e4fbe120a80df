//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	// scaleKeys is the number of keys for DBSIZE and the join.
	scaleKeys = 10_000
	// calmAfter is the time in which gossip has repeated the news of the start, and the new
	// replicas have compared their copies. idleFor is the length of the idle measurement.
	calmAfter, idleFor = 15 * time.Second, 10 * time.Second
	// usualNodes is the largest cluster that runs without -match.
	usualNodes = 60
)

// scale measures what grows with the number of nodes. It prints a table with a column for each size.
func (b *bench) scale(ctx context.Context) error {
	// The nodes share a few processors, which further threads of each would spend on looking for work.
	if err := os.Setenv("GOMAXPROCS", "1"); err != nil {
		return err
	}
	table := harness.Table{Text: 1}
	for _, name := range []string{"nodes", "time to form, s", "idle CPU of a node, % of a core", "TCP connections of a node",
		"gossip of an idle node, packets/s", "all traffic of an idle node, kB/s", "idle CPU with a blocked client at each node, %", "DBSIZE, ms",
		"join, until all nodes use it, s", "join, until its partitions have moved, s",
		"commands during the join and a kill", "of those failed", "longest of those, s"} {
		table.Add(name)
	}
	for _, count := range []int{3, 10, 30, 60, 100} {
		isNamed := b.match.String() != ""
		if !b.match.MatchString(strconv.Itoa(count)) || count > usualNodes && !isNamed {
			continue
		}
		b.say("scale: %d nodes", count)
		figures, err := b.measureCluster(ctx, count)
		if err != nil {
			return err
		}
		table.Rows[0] = append(table.Rows[0], strconv.Itoa(count))
		for i, f := range figures {
			table.Rows[1+i] = append(table.Rows[1+i], strings.TrimSuffix(harness.Decimals(f, 1), ".0"))
		}
	}
	return table.Write(b.out)
}

// measureCluster returns a column of the table of scale.
func (b *bench) measureCluster(ctx context.Context, count int) (figures []float64, err error) {
	began := time.Now()
	k, err := b.startNodes(ctx, b.program, filepath.Join(b.dir, fmt.Sprint("scale ", count)), 1)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	if err := grow(ctx, k, count-1); err != nil {
		return nil, err
	}
	b.say("scale: %d nodes after %.0f s", count, time.Since(began).Seconds())
	figures = append(figures, time.Since(began).Seconds())
	for _, step := range []func(context.Context, *harness.Kvstore) ([]float64, error){measureIdle, measureBlocked, measureDBSize, measureEvents} {
		more, err := step(ctx, k)
		if err != nil {
			return nil, err
		}
		figures = append(figures, more...)
		b.say("scale: %.1f", figures)
	}
	return figures, nil
}

// grow starts further nodes, and returns when all nodes use them.
func grow(ctx context.Context, k *harness.Kvstore, more int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*lab.Patience)
	defer cancel()
	if err := k.Add(more); err != nil {
		return err
	}
	return lab.AwaitWhole(ctx, k.Nodes)
}

// measureBlocked returns the processor time of an average node while a client of each waits for the same list.
func measureBlocked(ctx context.Context, k *harness.Kvstore) ([]float64, error) {
	for _, n := range k.Nodes {
		c, err := net.Dial("tcp", n.Client)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		if _, err := c.Write(lab.AppendCommand(nil, "BLPOP", "jobs", "0")); err != nil {
			return nil, err
		}
	}
	figures, err := measureAfter(ctx, k, calmAfter/5)
	if err != nil {
		return nil, err
	}
	return figures[:1], nil
}

// measureIdle returns the processor time, the connections, the gossip and the traffic of an average
// node. The kernel counts them for the whole machine, except the processor time.
func measureIdle(ctx context.Context, k *harness.Kvstore) ([]float64, error) {
	return measureAfter(ctx, k, calmAfter)
}

// measureAfter is measureIdle after any pause.
func measureAfter(ctx context.Context, k *harness.Kvstore, pause time.Duration) ([]float64, error) {
	if err := harness.Sleep(ctx, pause); err != nil {
		return nil, err
	}
	cpu, err1 := harness.CPUTime(k.Servers())
	before, err2 := networkCounters()
	err3 := harness.Sleep(ctx, idleFor)
	cpuAfter, err4 := harness.CPUTime(k.Servers())
	after, err5 := networkCounters()
	nodes := float64(len(k.Nodes))
	rate := func(name string) float64 { return (after[name] - before[name]) / idleFor.Seconds() / nodes }
	return []float64{100 * cpuAfter.Since(cpu).Seconds() / idleFor.Seconds() / nodes, after["Tcp:CurrEstab"] / nodes,
		rate("Udp:OutDatagrams"), rate("IpExt:OutOctets") / 1000}, errors.Join(err1, err2, err3, err4, err5)
}

// networkCounters returns the kernel's counters by names such as "Udp:OutDatagrams".
func networkCounters() (map[string]float64, error) {
	snmp, err1 := os.ReadFile("/proc/net/snmp")
	netstat, err2 := os.ReadFile("/proc/net/netstat")
	return parseCounters(string(snmp) + string(netstat)), errors.Join(err1, err2)
}

// parseCounters reads pairs of lines. Both begin with a group; the first has names, the second values.
func parseCounters(text string) map[string]float64 {
	counters := map[string]float64{}
	for lines := strings.Split(text, "\n"); len(lines) >= 2; lines = lines[2:] {
		names, values := strings.Fields(lines[0]), strings.Fields(lines[1])
		for i := 1; i < min(len(names), len(values)); i++ {
			counters[names[0]+names[i]], _ = strconv.ParseFloat(values[i], 64) // the kernel writes numbers
		}
	}
	return counters
}

// measureDBSize loads the keys, and returns the median time of DBSIZE.
func measureDBSize(ctx context.Context, k *harness.Kvstore) ([]float64, error) {
	if err := load(ctx, k.Nodes[0].Client, 0, scaleKeys); err != nil {
		return nil, err
	}
	if err := settle(ctx, k.Servers()); err != nil {
		return nil, err
	}
	var took []float64
	for range 9 {
		began := time.Now()
		reply, err := harness.Ask(k.Nodes[0].Client, "dbsize")
		if err != nil || reply.Error {
			return nil, errors.Join(fmt.Errorf("DBSIZE replies %q", reply.Text), err)
		}
		took = append(took, harness.Milliseconds(time.Since(began)))
	}
	return []float64{harness.Median(took)}, nil
}

// measureJoin starts another node. It returns the times until all nodes use it, and until no data moves.
func measureJoin(ctx context.Context, k *harness.Kvstore) ([]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*lab.Patience)
	defer cancel()
	began := time.Now()
	if err := grow(ctx, k, 1); err != nil {
		return nil, err
	}
	member := time.Since(began)
	for !k.Quiet(ctx) {
		if err := harness.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, fmt.Errorf("wait until the partitions have moved: %w", err)
		}
	}
	return []float64{member.Seconds(), time.Since(began).Seconds()}, nil
}
