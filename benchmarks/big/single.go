//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/config"
	"kvstore/tests/lab"
)

// overwritten is the share of the keys that are written a second time.
const overwritten = 0.25

// measureFor is the length of a measurement that has no end of its own.
const measureFor = 5 * time.Second

// start starts nodes, each within its memory.
func (b *bench) start(ctx context.Context, count int) (*harness.Kvstore, error) {
	k, err := harness.StartKvstore(ctx, b.program, b.dir, count)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	if err = b.confine(k.Servers()...); err == nil {
		err = lab.AwaitWhole(ctx, k.Nodes)
	}
	if err != nil {
		b.remove(k.Servers()...)
		return nil, err
	}
	return k, nil
}

// confine limits new nodes, and starts them again. So they see their limit, as in a container.
func (b *bench) confine(nodes ...*lab.Server) error {
	for _, s := range nodes {
		if err := b.limit(s); err != nil {
			return err
		}
		s.Kill()
		if err := s.Start(); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) kvstore(ctx context.Context) error {
	k, err := b.start(ctx, 1)
	if err != nil {
		return err
	}
	return b.single(ctx, k.Servers()[0], k.Nodes[0].Client)
}

// kvrocks gives Kvrocks a cache and memtables of the sizes that a node takes.
func (b *bench) kvrocks(ctx context.Context) error {
	c := config.Default()
	if err := c.FitMemory(config.MemoryLimit{Bytes: config.ByteSize(b.memory), IsContainer: true}); err != nil {
		return err
	}
	s, address, err := harness.StartKvrocks(ctx, b.dir, "--rocksdb.block_cache_size", fmt.Sprint(int64(c.Storage.CacheSize>>20)),
		"--rocksdb.write_buffer_size", fmt.Sprint(int64(c.Storage.MemtableSize>>20)))
	if err != nil {
		return err
	}
	if err := b.limit(s); err != nil {
		b.remove(s)
		return err
	}
	return b.single(ctx, s, address)
}

// single measures one server, and removes it.
func (b *bench) single(ctx context.Context, s *lab.Server, address string) error {
	defer b.remove(s)
	d := newDataset(b.data, address)
	if err := b.load(ctx, d, s); err != nil {
		return err
	}
	for _, w := range []struct {
		name      string
		count     int
		operation func(*lab.Conn, []int) error
	}{{"cold GET", connections, d.get}, {"one overwriting client", 1, d.set}} {
		limited, cancel := context.WithTimeout(ctx, measureFor)
		since, read := d.begin(), ioOf("read_bytes", s)
		err := d.work(limited, w.count, w.operation)
		if cancel(); err != nil {
			return err
		}
		done := step{name: w.name, totals: since.end(), disk: (ioOf("read_bytes", s) - read) / 1000}
		done.disk /= done.commands
		done.result = fmt.Sprintf("%.1f KB from the disk for each", done.disk)
		b.report(done)
	}
	return nil
}

// load writes all keys, and overwrites some.
func (b *bench) load(ctx context.Context, d *dataset, servers ...*lab.Server) error {
	for i, share := range []float64{1, overwritten} {
		since, before := d.begin(), ioOf("write_bytes", servers...)
		if err := d.write(ctx, share); err != nil {
			return err
		}
		done := step{name: []string{"load", "overwrite"}[i], totals: since.end()}
		done.disk = (rest(ctx, servers...) - before) / share / float64(b.data) / float64(len(servers))
		done.result = fmt.Sprintf("%.0f MB/s; each byte written %.1f times", share*float64(b.data)/megabyte/done.seconds, done.disk)
		b.report(done)
	}
	return nil
}
