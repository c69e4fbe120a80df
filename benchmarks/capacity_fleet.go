//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvstore/benchmarks/harness"
	"kvstore/resp"
	"kvstore/tests/lab"
)

const (
	// clientsPerMachine keeps each machine saturated.
	clientsPerMachine = 32
	// restFor is the time over which the work of idle servers is measured, and lastWork that for which replicas may still
	// work after the last reply.
	restFor, lastWork = time.Second, 50 * time.Millisecond
)

// fleet is a cluster and its clients. A machine is a node, or a master of Redis with two replicas.
type fleet struct {
	servers   []*lab.Server  // the machines have them in turns
	nodes     []*lab.Node    // nil for Redis
	addresses []string       // of each machine
	slots     *harness.Slots // nil if any machine takes any request
	pools     []*connectionPool
	atRest    float64 // the share of a processor that an idle machine uses
	close     func()

	failed atomic.Int64 // requests with an error reply
}

// parcel is a request, with a part for each machine that it uses.
type parcel map[int]parcelPart

type parcelPart struct {
	bytes   []byte
	replies int
}

// startFleets starts and fills a cluster of each size. The caller closes them, even after an error.
func (b *bench) startFleets(ctx context.Context, store string) (fleets []*fleet, err error) {
	for _, size := range capacitySizes {
		f, err := b.startFleet(ctx, store, size)
		if err != nil {
			return fleets, err
		}
		fleets = append(fleets, f)
		if err := f.prepare(ctx); err != nil {
			return fleets, fmt.Errorf("fill %d machines: %w", size, err)
		}
	}
	for _, f := range fleets {
		if err := f.awaitSynced(ctx); err != nil {
			return fleets, err
		}
	}
	if err := harness.Sleep(ctx, calmAfter/3); err != nil {
		return fleets, err
	}
	for _, f := range fleets {
		idle, err := f.timesDuring(func() error { return harness.Sleep(ctx, restFor) })
		if err != nil {
			return fleets, err
		}
		f.atRest = harness.Median(idle) / float64(restFor.Microseconds())
	}
	return fleets, nil
}

// awaitSynced waits until the new nodes have compared their copies. That work belongs neither to requests nor to rest.
func (f *fleet) awaitSynced(ctx context.Context) error {
	for _, n := range f.nodes {
		if err := n.Await(ctx, "its partitions are synced", func() bool {
			unsynced, err := harness.Metric(ctx, []*lab.Node{n}, "kvstore_partitions_unsynced")
			return err == nil && unsynced == 0
		}); err != nil {
			return err
		}
	}
	return nil
}

func closeFleets(fleets []*fleet) {
	for _, f := range fleets {
		f.close()
	}
}

// takeFailed returns a cell with the failed requests of each fleet since the last call.
func takeFailed(fleets []*fleet) string {
	var counts []string
	for _, f := range fleets {
		counts = append(counts, fmt.Sprint(f.failed.Swap(0)))
	}
	return strings.Join(counts, "; ")
}

func (b *bench) startFleet(ctx context.Context, store string, size int) (*fleet, error) {
	dir, err := os.MkdirTemp(b.dir, "capacity")
	if err != nil {
		return nil, err
	}
	if store == redisCluster {
		return startRedisFleet(ctx, dir, size)
	}
	k, err := b.startNodes(ctx, b.program, dir, size, "cluster.profile="+store, "storage.cache_size=32MiB")
	if err != nil {
		return nil, err
	}
	for err == nil && !k.Quiet(ctx) {
		err = harness.Sleep(ctx, lastWork)
	}
	if err != nil {
		k.Close()
		return nil, err
	}
	f := &fleet{servers: k.Servers(), nodes: k.Nodes, close: k.Close}
	for _, n := range k.Nodes {
		f.addresses = append(f.addresses, n.Client)
	}
	return f, nil
}

func startRedisFleet(ctx context.Context, dir string, size int) (*fleet, error) {
	r, err := harness.StartRedisCluster(ctx, harness.Loopback, dir, size, 2, "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0")
	if err != nil {
		return nil, err
	}
	slots, err := harness.NewSlots(r.Addresses, time.Second, lab.Patience, lab.Patience)
	if err != nil {
		r.Close()
		return nil, err
	}
	return &fleet{servers: r.Servers, addresses: r.Addresses[:size], slots: slots, close: func() { slots.Close(); r.Close() }}, nil
}

// connectionPool has the idle connections to a machine. The last one is used first, so that few are open.
type connectionPool struct {
	dial func() (connection, error)
	mu   sync.Mutex
	idle []connection // guarded by mu
}

func (p *connectionPool) get() (c connection, err error) {
	p.mu.Lock()
	last := len(p.idle) - 1
	if last >= 0 {
		c, p.idle = p.idle[last], p.idle[:last]
	}
	if p.mu.Unlock(); last < 0 {
		return p.dial()
	}
	return c, nil
}

func (p *connectionPool) put(c connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, c)
}

// prepare makes the pools, and writes the keys of the application.
func (f *fleet) prepare(ctx context.Context) error {
	for _, address := range f.addresses {
		f.pools = append(f.pools, &connectionPool{dial: func() (connection, error) { return connect(ctx, address, request("PING"), 1) }})
	}
	var data [][][]string
	for n := range capacityKeys {
		data = append(data, [][]string{setPage(n)}, [][]string{setSession(n, harness.Numbers(0, sessionFields, 1)...)})
	}
	if err := f.serve(f.pack(data)); err != nil || f.failed.Load() == 0 {
		return err
	}
	return fmt.Errorf("%d writes have got an error", f.failed.Load())
}

// pack gives the requests to the machines in turns, or routes their commands as a client of Redis Cluster does.
func (f *fleet) pack(requests [][][]string) (parcels []parcel) {
	for i, commands := range requests {
		p, machine := parcel{}, i%len(f.addresses)
		if f.slots != nil {
			commands = keyByKey(commands)
		}
		for _, command := range commands {
			if f.slots != nil {
				machine = slices.Index(f.addresses, f.slots.Server(command[1]))
			}
			p[machine] = parcelPart{resp.AppendBulkArray(p[machine].bytes, command...), p[machine].replies + 1}
		}
		parcels = append(parcels, p)
	}
	return parcels
}

// keyByKey replaces MGET by a GET of each key.
func keyByKey(commands [][]string) (single [][]string) {
	for _, command := range commands {
		if command[0] != "MGET" {
			single = append(single, command)
			continue
		}
		for _, key := range command[1:] {
			single = append(single, []string{"GET", key})
		}
	}
	return single
}

// serve lets the clients send some parcels, one at a time each.
func (f *fleet) serve(parcels []parcel) error {
	var (
		clients errgroup.Group
		taken   atomic.Int64
	)
	for range clientsPerMachine * len(f.addresses) {
		clients.Go(func() (err error) {
			for i := int(taken.Add(1)); i <= len(parcels) && err == nil; i = int(taken.Add(1)) {
				err = f.send(parcels[i-1])
			}
			return err
		})
	}
	return clients.Wait()
}

// send sends all parts of a parcel before it reads a reply.
func (f *fleet) send(p parcel) error {
	used := map[int]connection{}
	for machine, part := range p {
		c, err := f.pools[machine].get()
		if err == nil {
			err = c.exchange(part.bytes, 0)
		}
		if err != nil {
			return err
		}
		used[machine] = c
	}
	for machine, c := range used {
		err := c.readReplies(p[machine].replies)
		if _, isReply := errors.AsType[errorReply](err); isReply {
			f.failed.Add(1)
		} else if err != nil {
			return err
		}
		f.pools[machine].put(c)
	}
	return nil
}

// timesDuring returns the microseconds of processor time that some work costs each machine.
func (f *fleet) timesDuring(work func() error) ([]float64, error) {
	began := time.Now()
	before, err := harness.CPUTime(f.servers)
	if err == nil {
		err = work()
	}
	if err != nil {
		return nil, err
	}
	after, err := harness.CPUTime(f.servers)
	times := slices.Repeat([]float64{-f.atRest * float64(time.Since(began).Microseconds())}, len(f.addresses))
	for i, s := range f.servers {
		times[i%len(times)] += float64((after[s.Pid()] - before[s.Pid()]).Microseconds())
	}
	return times, err
}

// busiestTime serves some parcels, and returns the most of timesDuring.
func (f *fleet) busiestTime(parcels []parcel) (float64, error) {
	times, err := f.timesDuring(func() error { defer time.Sleep(lastWork); return f.serve(parcels) })
	if err != nil {
		return 0, err
	}
	return slices.Max(times), nil
}

// wholeTime serves some parcels, and returns the microseconds by the clock.
func (f *fleet) wholeTime(parcels []parcel) (float64, error) {
	began := time.Now()
	err := f.serve(parcels)
	return float64(time.Since(began).Microseconds()), err
}
