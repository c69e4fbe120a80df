//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	// largeBatch is the number of elements in each command that builds a collection. XADD has one.
	largeBatch = 2000
	// afterwards is how long the work of the nodes counts after a reply: the last replica, and the deletion of pages.
	afterwards = 4 * time.Second
)

// largeCommands work on the collection a, which the first word builds.
var largeCommands = []string{
	"ZADD RENAME a b", "HSET RENAME a b", "SADD COPY a b", "RPUSH COPY a b", "XADD RENAME a b", "RPUSH LTRIM a -100 -1", "XADD XTRIM a MAXLEN 100",
}

// large compares the CPU time of commands on a whole collection with that of building it. With -short the collections
// have a fifth of their size.
func (b *bench) large(ctx context.Context) error {
	size := 1_000_000
	if b.short {
		size /= 5
	}
	var table harness.Table
	table.Add("mode", "command", "built by", "CPU s of building", "CPU s", "share", "reply after s")
	for _, mode := range []string{"sloppy", "strict"} {
		for i, line := range largeCommands {
			if !b.match.MatchString(mode + " " + line) {
				continue
			}
			k, err := b.startNodes(ctx, b.program, filepath.Join(b.dir, mode+strconv.Itoa(i)), 3, "replication.mode="+mode)
			if err != nil {
				return err
			}
			row, err := measureLarge(ctx, k, strings.Fields(line), size)
			if k.Close(); err != nil {
				return fmt.Errorf("%s: %w", line, err)
			}
			table.Add(append([]string{mode}, row...)...)
			b.say("%s %s", mode, strings.Join(row, "  "))
		}
	}
	fmt.Fprintf(b.out, "\ncollections of %d elements, three nodes\n\n", size)
	return table.Write(b.out)
}

// measureLarge returns the row of one of largeCommands. What idle nodes use does not count.
func measureLarge(ctx context.Context, k *harness.Kvstore, words []string, size int) ([]string, error) {
	address, batch := k.Nodes[0].Client, largeBatch
	if words[0] == "XADD" {
		batch = 1
	}
	build := func() error {
		for from := 0; from < size; from += largeBatch { // one after another, so that none waits for long
			numbers := harness.Numbers(from, from+largeBatch, batch)
			if err := harness.Send(ctx, address, numbers, func(n int) []string { return adding(words[0], n, batch) }); err != nil {
				return err
			}
		}
		return nil
	}
	run := func() error {
		c := lab.Client{Addresses: []string{address}, DialWithin: lab.Patience, ReplyWithin: lab.Patience}
		defer c.Close()
		_, err := c.Do(words[1:]...)
		return err
	}
	var cpu, took [3]float64
	for i, work := range []func() error{func() error { return nil }, build, run} {
		before, err := harness.CPUTime(k.Servers())
		began := time.Now()
		if err == nil {
			err = work()
		}
		if took[i] = time.Since(began).Seconds(); err != nil {
			return nil, err
		}
		time.Sleep(afterwards)
		after, err := harness.CPUTime(k.Servers())
		if err != nil {
			return nil, err
		}
		cpu[i] = after.Since(before).Seconds()
	}
	built, used := cpu[1]-cpu[0], max(cpu[2]-cpu[0], 0)
	return []string{words[1], words[0], harness.Decimals(built, 2), harness.Decimals(used, 2), harness.Decimals(used/built, 2), harness.Decimals(took[2], 2)}, nil
}

// adding returns the command that adds n elements to the key a, from a number on.
func adding(name string, from, n int) []string {
	command := []string{name, "a"}
	for i := from; i < from+n; i++ {
		switch number := strconv.Itoa(i); name {
		case "ZADD":
			command = append(command, number, harness.Key(i))
		case "HSET":
			command = append(command, harness.Key(i), number)
		case "XADD":
			command = append(command, "*", "field", number)
		default:
			command = append(command, harness.Key(i))
		}
	}
	return command
}
