//go:build linux

package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// giveUpAfter limits each wait for the other data centre.
const giveUpAfter = 5 * time.Minute

// regions is a cluster of two data centres.
type regions struct {
	network *lab.Net
	sides   [2][]*lab.Node
	rounds  int // of write, which names its keys by them
}

func (r *regions) nodes() []*lab.Node { return slices.Concat(r.sides[0], r.sides[1]) }

func startRegions(ctx context.Context, program, dir string) (_ *regions, err error) {
	const perSide = 3
	r := new(regions)
	if r.network, err = lab.New(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	var all []*lab.Node // of which NewNode needs only the hosts
	for range 2 * perSide {
		n := new(lab.Node)
		if n.Host, err = r.network.Add(); err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	for i, planned := range all {
		n := lab.NewNode(planned.Host, program, dir, fmt.Sprint("n", i+1), all, "node.dc="+[...]string{"east", "west"}[i/perSide],
			harness.Dynamo, harness.EverySecond, "replication.per_dc=east=3,west=3", "replication.r=local_quorum", "replication.w=local_quorum")
		if err := n.Start(); err != nil {
			return nil, err
		}
		r.sides[i/perSide] = append(r.sides[i/perSide], n)
	}
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	if err := lab.AwaitWhole(ctx, r.nodes()); err != nil {
		return nil, err
	}
	prefer := exec.CommandContext(ctx, program, "cluster", "prefer", "local", "--yes", "--admin.listen="+r.sides[0][0].Admin)
	if out, err := prefer.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("kvstore cluster prefer local: %w: %s", err, strings.TrimSpace(string(out)))
	}
	for _, n := range r.nodes() { // the comparisons of a new cluster would slow the writes without the delay
		isLevel := func() bool {
			return exec.CommandContext(ctx, program, "status", "--in-sync", "--admin.listen="+n.Admin).Run() == nil
		}
		if err := n.Await(ctx, "it is level", isLevel); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *regions) close() {
	for _, n := range r.nodes() {
		n.Kill()
	}
	r.network.Close()
}

// link sets the rule between the data centres.
func (r *regions) link(rule lab.Rule) {
	for _, east := range r.sides[0] {
		for _, west := range r.sides[1] {
			r.network.Both(east.Host, west.Host, rule)
		}
	}
}

// crossed returns the bytes that the data centres have sent each other.
func (r *regions) crossed() (sum int64) {
	for _, east := range r.sides[0] {
		for _, west := range r.sides[1] {
			sum += r.network.Sent(east.Host, west.Host) + r.network.Sent(west.Host, east.Host)
		}
	}
	return sum
}

// awaitHanded waits until all nodes are connected, and none has a hint.
func (r *regions) awaitHanded(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, giveUpAfter)
	defer cancel()
	if err := lab.AwaitWhole(ctx, r.nodes()); err != nil {
		return err
	}
	return lab.AwaitHanded(ctx, r.nodes())
}

func (r *regions) client(side, number int) *lab.Client {
	return &lab.Client{Addresses: lab.Addresses(r.sides[side]), At: number, DialWithin: time.Second, ReplyWithin: 5 * time.Second}
}
