//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/cluster/ring"
	"kvstore/tests/lab"
)

const (
	workerCount = 5
	busyWorkers = 50
	parts       = 6 // of the keys, each with a hash tag of its own
	every       = time.Millisecond
	slow        = 100 * time.Millisecond
)

// worker is one client at work.
type worker struct {
	number int
	client harness.Client
	tags   [parts]string
	begun  time.Time
	ended  time.Time
	stop   chan struct{} // closed by finish
	wg     sync.WaitGroup

	requests     []request
	acknowledged [parts][]string // keys
}

// request is one request and its result.
type request struct {
	client int
	server string
	write  bool
	part   int
	key    string
	began  time.Time
	took   time.Duration
	err    error
}

// startWorkers starts the clients.
func startWorkers(s *system, count int) (workers []*worker) {
	for i := range count {
		w := &worker{number: i, client: s.newClient(i), tags: partTags(), begun: time.Now(), stop: make(chan struct{})}
		workers = append(workers, w)
		w.wg.Go(w.run)
	}
	return workers
}

// partTags finds a hash tag for each part, with a slot near the middle of that part.
func partTags() (tags [parts]string) {
	for i, found := 0, 0; found < parts; i++ {
		tag := fmt.Sprintf("part%d", i)
		at := int(ring.SlotOf([]byte(tag))) * parts
		part, middle := at/ring.Slots, at%ring.Slots
		if tags[part] == "" && middle > ring.Slots/4 && middle < ring.Slots*3/4 {
			tags[part] = tag
			found++
		}
	}
	return tags
}

// finish ends the work. The client stays open.
func (w *worker) finish() {
	close(w.stop)
	w.wg.Wait()
	w.ended = time.Now()
}

func (w *worker) run() {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for turn := 0; ; turn++ {
		select {
		case <-w.stop:
			return
		case <-tick.C:
		}
		w.requests = append(w.requests, w.do(turn))
	}
}

// do writes a new key, or reads the last one that was acknowledged in the same part.
func (w *worker) do(turn int) request {
	r := request{client: w.number, server: w.client.String(), write: turn%2 == 1, part: turn / 2 % parts, began: time.Now()}
	r.key = fmt.Sprintf("{%s}:%d:%d", w.tags[r.part], w.number, turn/2)
	written := w.acknowledged[r.part]
	switch {
	case r.write:
		if _, r.err = w.client.Do("set", r.key, r.key); r.err == nil {
			w.acknowledged[r.part] = append(written, r.key)
		}
	case len(written) == 0:
		_, r.err = w.client.Do("get", r.key)
	default:
		r.key = written[len(written)-1]
		reply, err := w.client.Do("get", r.key)
		if r.err = err; err == nil && reply.Text != r.key {
			r.err = errors.New("an acknowledged write is missing")
		}
	}
	r.took = time.Since(r.began)
	return r
}

// result is the row of the table for one fault.
type result struct {
	quietGap, writeGap, readGap                time.Duration // quietGap is the longest before the fault
	requests, acknowledged, errors, slow, lost int
	kinds                                      map[string]int // errors by their kind
}

// add adds the requests of a worker. All but acknowledged and quietGap count from the fault on.
func (r *result) add(w *worker, fault time.Time) {
	if r.kinds == nil {
		r.kinds = map[string]int{}
	}
	type series struct {
		write bool
		part  int
	}
	last := map[series]time.Time{} // successes
	succeed := func(s series, at time.Time) {
		gap := &r.readGap
		if at.Before(fault) {
			gap = &r.quietGap
		} else if s.write {
			gap = &r.writeGap
		}
		before, found := last[s]
		if !found {
			before = w.begun
		}
		*gap, last[s] = max(*gap, at.Sub(before)), at
	}
	for _, q := range w.requests {
		done := q.began.Add(q.took)
		if q.err == nil {
			succeed(series{q.write, q.part}, done)
			if q.write {
				r.acknowledged++
			}
		}
		if done.Before(fault) {
			continue
		}
		r.requests++
		if q.took > slow {
			r.slow++
		}
		if q.err != nil {
			r.errors++
			r.kinds[harness.ErrorKind(q.err)]++
		}
	}
	for part := range parts { // a gap may last until the end
		succeed(series{false, part}, w.ended)
		succeed(series{true, part}, w.ended)
	}
}

// printSlow prints the requests since the fault that failed or took long.
func printSlow(out io.Writer, workers []*worker, fault time.Time) {
	var all []request
	for _, w := range workers {
		for _, q := range w.requests {
			if (q.took > slow || q.err != nil) && !q.began.Add(q.took).Before(fault) {
				all = append(all, q)
			}
		}
	}
	slices.SortFunc(all, func(a, b request) int { return a.began.Compare(b.began) })
	for _, q := range all {
		name := "get"
		if q.write {
			name = "set"
		}
		fmt.Fprintf(out, "  %8.3f s  %7.3f s  client %d: %s %s by %s", q.began.Sub(fault).Seconds(), q.took.Seconds(), q.client, name, q.key, q.server)
		if q.err != nil {
			fmt.Fprintf(out, ": %v", q.err)
		}
		fmt.Fprintln(out)
	}
}

// countLost reads all acknowledged keys and counts those that are missing.
func countLost(workers []*worker) (sum int, err error) {
	lost, errs := make([]int, len(workers)), make([]error, len(workers))
	var wg sync.WaitGroup
	for i, w := range workers {
		wg.Go(func() { lost[i], errs[i] = w.countLost() })
	}
	wg.Wait()
	for _, n := range lost {
		sum += n
	}
	return sum, cmp.Or(errs...)
}

func (w *worker) countLost() (lost int, err error) {
	for _, key := range slices.Concat(w.acknowledged[:]...) {
		var reply lab.Reply
		for range 50 { // a client may have to find another server first
			if reply, err = w.client.Do("get", key); err == nil {
				break
			}
			time.Sleep(lab.Pause)
		}
		if err != nil {
			return lost, fmt.Errorf("read %s at the end: %w", key, err)
		}
		if reply.Text != key {
			lost++
		}
	}
	return lost, nil
}
