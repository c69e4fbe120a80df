//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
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
	if b.isTerabyte {
		return b.steady(ctx, k.Servers()[0], k.Nodes[0].Client, lookupsOf(ctx, k))
	}
	return b.single(ctx, k.Servers()[0], k.Nodes[0].Client)
}

// withBlobs makes Kvrocks keep the values in blob files, and collect their garbage.
var withBlobs = []string{"--rocksdb.enable_blob_files", "yes", "--rocksdb.min_blob_size", fmt.Sprint(usualValues.least), "--rocksdb.enable_blob_garbage_collection", "yes"}

// kvrocks returns the part that measures Kvrocks with some settings. It gets a cache and memtables of the sizes that
// a node takes.
func (b *bench) kvrocks(settings ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		c := config.Default()
		if err := c.FitMemory(config.MemoryLimit{Bytes: config.ByteSize(b.memory), IsContainer: true}); err != nil {
			return err
		}
		sizes := []string{"--rocksdb.block_cache_size", fmt.Sprint(int64(c.Storage.CacheSize >> 20)),
			"--rocksdb.write_buffer_size", fmt.Sprint(int64(c.Storage.MemtableSize >> 20))}
		s, address, err := harness.StartKvrocks(ctx, b.dir, append(sizes, settings...)...)
		if err != nil {
			return err
		}
		if err := b.limit(s); err != nil {
			b.remove(s)
			return err
		}
		if b.isTerabyte {
			return b.steady(ctx, s, address, nil)
		}
		return b.single(ctx, s, address)
	}
}

// single measures one server, and removes it.
func (b *bench) single(ctx context.Context, s *lab.Server, address string) error {
	defer b.remove(s)
	d, isFirst := b.newDataset(address), !slices.ContainsFunc(b.steps, func(s step) bool { return s.part == b.part })
	if err := b.load(ctx, d, s); err != nil {
		return err
	}
	for _, w := range []struct {
		name      string
		count     int
		operation operation
	}{{"cold GET", connections, d.get}, {"one overwriting client", 1, d.set}} {
		limited, cancel := context.WithTimeout(ctx, measureFor)
		since, read, cpu := d.begin(), ioOf("read_bytes", s), cpuOf(s)
		err := d.work(limited, w.count, w.operation)
		if cancel(); err != nil {
			return err
		}
		done := step{name: w.name, totals: since.end(), disk: (ioOf("read_bytes", s) - read) / 1000}
		done.disk /= done.commands
		done.result = fmt.Sprintf("%.1f KB from the disk and %.0f µs of CPU for each", done.disk, (cpuOf(s)-cpu)/done.commands)
		b.report(done)
	}
	if !isFirst || b.passes < 1 {
		return nil
	}
	if err := b.write(ctx, d, "steady overwrite", float64(b.passes), s); err != nil {
		return err
	}
	size := step{name: "size", disk: float64(sizeOf(s.Dir)) / float64(b.data)}
	size.result = fmt.Sprintf("the disk has %.2f times the live data", size.disk)
	b.report(size)
	return nil
}

// load writes all keys, and overwrites some.
func (b *bench) load(ctx context.Context, d *dataset, servers ...*lab.Server) error {
	if err := b.write(ctx, d, "load", 1, servers...); err != nil {
		return err
	}
	return b.write(ctx, d, "overwrite", overwritten, servers...)
}

// write is the step that writes a share of the keys, or all of them several times. Its costs include the compactions
// that follow.
func (b *bench) write(ctx context.Context, d *dataset, name string, share float64, servers ...*lab.Server) error {
	since, written, read, cpu := d.begin(), ioOf("write_bytes", servers...), ioOf("read_bytes", servers...), cpuOf(servers...)
	for left := share; left > 0; left-- {
		if err := d.write(ctx, min(left, 1)); err != nil {
			return err
		}
	}
	done, bytes := step{name: name, totals: since.end()}, share*float64(b.data)
	done.disk = (rest(ctx, servers...) - written) / bytes / float64(len(servers))
	done.result = fmt.Sprintf("%.0f MB/s; each byte written %.1f times", bytes/megabyte/done.seconds, done.disk)
	if len(servers) == 1 {
		done.result += fmt.Sprintf(" and read %.1f times; %.0f µs of CPU for each", (ioOf("read_bytes", servers...)-read)/bytes, (cpuOf(servers...)-cpu)/done.commands)
	}
	b.report(done)
	return nil
}
