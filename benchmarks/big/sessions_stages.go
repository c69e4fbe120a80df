//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

func (s *sessions) stages() (all []stage) {
	for i := range 10 {
		all = append(all, stage{fmt.Sprintf("load %d/10", i+1), func(ctx context.Context) (string, error) {
			return "", s.store(ctx, s.Keys*i/10, s.Keys*(i+1)/10)
		}})
	}
	return append(all, []stage{
		{"kill -9", s.restart},
		{"idle", func(ctx context.Context) (string, error) {
			began := time.Now()
			err := harness.Sleep(ctx, time.Duration(s.Keys)*time.Microsecond+2*measureFor)
			return fmt.Sprintf("%d keys expire", s.livingAt(began)-s.livingAt(time.Now())), err
		}},
		{"an event", s.awaitEvent},
		{"reads", func(ctx context.Context) (string, error) { return "", s.sample(ctx, s.get()) }},
		{"overwrites", func(ctx context.Context) (string, error) {
			s.Overwritten = s.Keys / 100
			return "", s.store(ctx, 0, s.Overwritten)
		}},
		{"SCAN", s.scan},
		{"backup", s.backup},
		{"a new replica", s.addReplica},
		{"repair", s.repairTen},
		{"its reads", s.readReplica},
	}...)
}

// store writes sessions, and waits for the compactions that follow.
func (s *sessions) store(ctx context.Context, from, to int) error {
	defer rest(ctx, s.Servers()...)
	return s.batches(ctx, from, to, s.set())
}

func (s *sessions) restart(ctx context.Context) (string, error) {
	n, counted := s.Nodes[0], 0
	n.Kill()
	began := time.Now()
	if err := n.Start(); err != nil {
		return "", err
	}
	if err := n.Await(ctx, "it counts its keys", func() bool {
		reply, err := harness.Ask(n.Client, "DBSIZE")
		counted, _ = strconv.Atoi(reply.Text)
		return err == nil && !reply.Error
	}); err != nil {
		return "", err
	}
	// The manual lets a key count for some hundredths of its TTL too long.
	took, least, most := time.Since(began), s.livingAt(time.Now()), s.livingAt(began.Add(-longestSession/20))
	if counted < least || counted > most {
		return "", fmt.Errorf("DBSIZE is %d, want %d to %d", counted, least, most)
	}
	return fmt.Sprintf("DBSIZE answers after %.1f s, with %d expired keys", took.Seconds(), counted-least), nil
}

// awaitEvent turns keyspace events on, and measures how late the last of some new keys has its event.
func (s *sessions) awaitEvent(context.Context) (string, error) {
	const keys, life = 100, time.Second
	c, err := lab.Dial(s.Nodes[0].Client, patience)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if _, err := s.d.send(c, []string{"CONFIG", "SET", "notify-keyspace-events", "Kx"}, []string{"PSUBSCRIBE", "__keyspace@0__:new:*"}); err != nil {
		return "", err
	}
	var end time.Time
	for i := 0; i < keys && err == nil; i++ {
		_, err = harness.Ask(s.Nodes[0].Client, "SET", fmt.Sprint("new:", i), "v", "PX", fmt.Sprint(life.Milliseconds()))
		end = time.Now().Add(life)
	}
	for i := 0; i < keys && err == nil; i++ {
		_, err = c.Receive(time.Hour)
	}
	late := time.Since(end)
	_, off := harness.Ask(s.Nodes[0].Client, "CONFIG", "SET", "notify-keyspace-events", "")
	return fmt.Sprintf("expired is %.2f s late", late.Seconds()), cmp.Or(err, off)
}

func (s *sessions) addReplica(ctx context.Context) (string, error) {
	s.Members = 2
	if err := cmp.Or(s.save(), s.Add(s.Members-len(s.Nodes))); err != nil {
		return "", err
	}
	if err := lab.AwaitWhole(ctx, s.Nodes); err != nil {
		return "", err
	}
	n := s.Nodes[1]
	err := n.Await(ctx, "it has its data", func() bool { return harness.Sleep(ctx, time.Second) == nil && s.Quiet(ctx) })
	return fmt.Sprintf("it takes %.1f s of CPU, and writes %.0f MB", cpuOf(&n.Server)/1e6, ioOf("write_bytes", &n.Server)/megabyte), err
}

// repairTen changes ten keys while the second node is down. Keys that expire meanwhile may differ too.
func (s *sessions) repairTen(ctx context.Context) (string, error) {
	n := s.Nodes[1]
	n.Kill()
	s.Repaired = 10
	if err := s.batches(ctx, 0, s.Repaired, s.set(atOne...)); err != nil {
		return "", err
	}
	if err := cmp.Or(harness.Sleep(ctx, measureFor), lab.AwaitHanded(ctx, s.Nodes[:1]), n.Start()); err != nil {
		return "", err
	}
	var out bytes.Buffer
	err := cmp.Or(lab.AwaitWhole(ctx, s.Nodes), s.command(ctx, &out, "repair"))
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	return lines[len(lines)-1], err
}

// readReplica checks values while only the second node is up.
func (s *sessions) readReplica(ctx context.Context) (string, error) {
	s.Nodes[0].Kill()
	s.d.addresses = []string{s.Nodes[1].Client}
	return "the values are right", cmp.Or(s.batches(ctx, 0, s.Repaired, s.get(atOne...)), s.sample(ctx, s.get(atOne...)), s.Nodes[0].Start())
}
