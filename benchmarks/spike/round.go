//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// waitingClients measure the capacity. They are enough to keep the servers busy, and too few to overload them.
const waitingClients = 48

// The users behave like an application with a common client library.
const (
	poolSize = 2000
	patience = time.Second
	tries    = 3
)

// phases follow each other without a pause.
var phases = []struct {
	heading string  // empty if the table leaves the phase out
	load    float64 // in multiples of the capacity
	length  float64 // in multiples of -phase
}{
	{"before", 0.5, 0.6},
	{"spike", 2, 1},
	{"spike", 5, 1},
	{"", 0.5, 1},
	{"after", 0.5, 0.8},
}

// result is what one round has measured.
type result struct {
	capacity float64   // requests a second
	shares   []float64 // of the capacity, served in each phase that has a heading
}

// round measures new servers of a system.
func (b *bench) round(ctx context.Context, system string) (r result, err error) {
	dir := filepath.Join(b.dir, system)
	if err := os.RemoveAll(dir); err != nil { // of the round before
		return r, err
	}
	servers, addresses, err := b.start(ctx, system, dir)
	if err != nil {
		return r, err
	}
	var limits harness.Quotas
	defer func() {
		harness.Kill(servers)
		err = errors.Join(err, limits.Remove())
	}()
	for _, s := range servers {
		if err := limits.Add(b.quotaOf(system), s); err != nil {
			return r, err
		}
	}
	connect := dial
	if system == "tls" {
		connect = lab.DialTLS
	}
	if r.capacity, err = b.capacity(ctx, newPool(addresses, waitingClients, connect)); err != nil {
		return r, err
	}
	fmt.Fprintf(b.progress, "# %s: a capacity of %.0f requests/s\n", system, r.capacity)
	u := &users{pool: newPool(addresses, poolSize, connect), request: requests[b.kind], patience: patience, tries: tries}
	defer u.leave()
	for _, p := range phases {
		t := u.arrive(ctx, p.load*r.capacity, time.Duration(p.length*float64(b.phase)))
		fmt.Fprintf(b.progress, "#   %v offered: %v\n", p.load, t)
		if p.heading != "" {
			r.shares = append(r.shares, t.rate()/r.capacity)
		}
	}
	for _, s := range servers {
		if !s.Running() {
			return r, fmt.Errorf("%s has ended under the load", s.Name)
		}
	}
	return r, ctx.Err()
}

// capacity returns the requests a second that waiting clients get served.
func (b *bench) capacity(ctx context.Context, p *pool) (float64, error) {
	u := &users{pool: p, request: requests[b.kind], patience: lab.Patience, tries: 1}
	defer u.leave()
	u.repeat(ctx, waitingClients, b.phase/5) // warms up
	t := u.repeat(ctx, waitingClients, b.phase*3/5)
	if t.served == 0 {
		return 0, fmt.Errorf("measure the capacity: %v", t)
	}
	return t.rate(), nil
}

// start starts the servers of a system, and returns the addresses for clients too.
func (b *bench) start(ctx context.Context, system, dir string) ([]*lab.Server, []string, error) {
	if system == "redis" {
		r, err := harness.StartRedis(ctx, dir)
		if err != nil {
			return nil, nil, err
		}
		return r.Servers, r.Addresses, nil
	}
	settings := []string{"cluster.profile=redis"}
	switch system {
	case "dynamo":
		settings = []string{"cluster.profile=dynamo"}
	case "tls":
		secure, err := lab.SettingsForTLS(dir)
		if err != nil {
			return nil, nil, err
		}
		settings = append(settings, secure...)
	}
	k, err := harness.StartKvstore(ctx, b.program, dir, b.nodes, settings...)
	if err != nil {
		return nil, nil, err
	}
	return k.Servers(), lab.Addresses(k.Nodes), nil
}

func (s scene) quotaOf(system string) float64 {
	if system == "redis" {
		return s.redisCPU
	}
	return s.cpu
}

func dial(address string, within time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, within)
}
