//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvstore/benchmarks/harness"
	"kvstore/cluster/ring"
	"kvstore/resp"
)

// ownMachine stands for the machine of the client that sends a part.
const ownMachine = -1

// parcel is a request, with a part for each machine that it uses.
type parcel []parcelPart

type parcelPart struct {
	machine int
	bytes   []byte
	replies int
}

// turn is what a fleet has done in its part of a round.
type turn struct {
	rate   float64 // a second, without those that have failed
	used   float64 // the share of their quotas that the machines have used
	failed int64   // requests with an error reply
}

// tally counts the requests that have their replies.
type tally struct{ served, failed atomic.Int64 }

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

// makePools lets clients connect. Their connections end with ctx.
func (f *fleet) makePools(ctx context.Context) {
	for _, address := range f.addresses {
		f.pools = append(f.pools, &connectionPool{dial: func() (connection, error) { return connect(ctx, address, request("PING"), 1) }})
	}
}

// fill writes the keys of all loads.
func (f *fleet) fill() error {
	const pipeline, clients = 64, 2
	var data [][]string
	for n := range capacityKeys {
		data = append(data, setKey(n))
	}
	for n := range capacityPages {
		data = append(data, harness.SetPage(n), harness.SetWholeSession(n))
	}
	// In this order a pipeline has one partition, and needs no commit in two phases.
	slices.SortFunc(data, func(a, b []string) int { return cmp.Compare(ring.SlotOf([]byte(a[1])), ring.SlotOf([]byte(b[1]))) })
	var (
		parcels = f.pack(slices.Collect(slices.Chunk(data, pipeline)))
		taken   atomic.Int64
		count   tally
	)
	err := f.serve(clients, &count, func() parcel {
		if i := int(taken.Add(1)); i <= len(parcels) {
			return parcels[i-1]
		}
		return nil
	})
	if failed := count.failed.Load(); err == nil && failed > 0 {
		return fmt.Errorf("%d pipelines have got an error", failed)
	}
	return err
}

// warm reads the strings at each machine that gets their reads. Under its quota, a machine would take many turns to
// bring them from its tables into memory.
func (f *fleet) warm() error {
	const pipeline = 256
	var reads [][]string
	for n := range capacityKeys {
		reads = append(reads, []string{"GET", harness.Key(n)})
	}
	parcels, readers := f.pack(slices.Collect(slices.Chunk(reads, pipeline))), len(f.addresses)
	if f.slots != nil {
		readers = 1
	}
	var all errgroup.Group
	for own := range readers {
		all.Go(func() (err error) {
			for i := 0; i < len(parcels) && err == nil; i++ {
				err = f.send(parcels[i], own, new(tally))
			}
			return err
		})
	}
	return all.Wait()
}

// pack encodes requests. For cluster clients it routes their commands, as a library does.
func (f *fleet) pack(requests [][][]string) (parcels []parcel) {
	for _, commands := range requests {
		if f.slots != nil {
			commands = keyByKey(commands)
		}
		var p parcel
		for _, command := range commands {
			machine := ownMachine
			if f.slots != nil {
				machine = slices.Index(f.addresses, f.slots.Server(routingKey(commands, command)))
			}
			i := slices.IndexFunc(p, func(part parcelPart) bool { return part.machine == machine })
			if i < 0 {
				i, p = len(p), append(p, parcelPart{machine: machine})
			}
			p[i].bytes, p[i].replies = resp.AppendBulkArray(p[i].bytes, command...), p[i].replies+1
		}
		parcels = append(parcels, p)
	}
	return parcels
}

// routingKey returns the key by which a command of a request finds its master. A transaction goes by its first key.
func routingKey(request [][]string, command []string) string {
	if request[0][0] == "MULTI" {
		return request[1][1]
	}
	return command[1]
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

// serve runs some clients for each machine. Each sends one parcel after another, until next returns nil.
func (f *fleet) serve(clients int, count *tally, next func() parcel) error {
	var all errgroup.Group
	for i := range clients * len(f.addresses) {
		all.Go(func() error {
			for p := next(); p != nil; p = next() {
				if err := f.send(p, i%len(f.addresses), count); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return all.Wait()
}

// send sends all parts of a parcel before it reads a reply.
func (f *fleet) send(p parcel, own int, count *tally) error {
	poolOf := func(part parcelPart) *connectionPool {
		if part.machine == ownMachine {
			return f.pools[own]
		}
		return f.pools[part.machine]
	}
	used := make([]connection, 0, 16)
	for _, part := range p {
		c, err := poolOf(part).get()
		if err == nil {
			err = c.exchange(part.bytes, 0)
		}
		if err != nil {
			return err
		}
		used = append(used, c)
	}
	outcome := &count.served
	for i, c := range used {
		err := c.readReplies(p[i].replies)
		if _, isReply := errors.AsType[errorReply](err); isReply {
			outcome = &count.failed
		} else if err != nil {
			return err
		}
		poolOf(p[i]).put(c)
	}
	outcome.Add(1)
	return nil
}

// takeTurn has some clients of each machine send random parcels. It returns when they have their last replies.
func (f *fleet) takeTurn(ctx context.Context, parcels []parcel, clients int) (t turn, err error) {
	var (
		count  tally
		isOver atomic.Bool
	)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		defer isOver.Store(true)
		t, err = f.watch(ctx, &count, int64(clients*len(f.addresses)))
		return err
	})
	group.Go(func() error {
		return f.serve(clients, &count, func() parcel {
			if isOver.Load() {
				return nil
			}
			return parcels[rand.IntN(len(parcels))]
		})
	})
	err = group.Wait()
	t.failed = count.failed.Load()
	return t, err
}

// watch measures a fleet that has so many clients. They begin together, so their first replies do not count.
func (f *fleet) watch(ctx context.Context, count *tally, clients int64) (turn, error) {
	const leadPeriods, countedPeriods, countedReplies = 4, 10, 3 // the replies are for each client
	if err := count.await(ctx, leadPeriods, clients); err != nil {
		return turn{}, err
	}
	before, err := harness.CPUTime(f.servers)
	if err != nil {
		return turn{}, err
	}
	began, served := time.Now(), count.served.Load()
	if err := count.await(ctx, countedPeriods, countedReplies*clients); err != nil {
		return turn{}, err
	}
	took, served := time.Since(began).Seconds(), count.served.Load()-served
	after, err := harness.CPUTime(f.servers)
	quotas := took * machineShare * float64(len(f.addresses))
	return turn{rate: float64(served) / took, used: after.Since(before).Seconds() / quotas}, err
}

// await waits for some periods of the quotas, and for more until so many further requests have their replies.
func (t *tally) await(ctx context.Context, periods int, requests int64) error {
	ended := func() int64 { return t.served.Load() + t.failed.Load() }
	began, goal := time.Now(), ended()+requests
	for n := periods; n == periods || ended() < goal; n++ {
		if err := harness.Sleep(ctx, time.Until(began.Add(time.Duration(n)*machinePeriod))); err != nil {
			return err
		}
	}
	return nil
}
