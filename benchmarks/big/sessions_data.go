//go:build linux

package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	sessionPrefix, sessionBytes = "session:", 40
	longestSession              = 7 * 24 * time.Hour
	// So many connections send pipelines of this depth.
	sessionClients, sessionDepth = 4, 200
)

// atOne before a command lets one replica suffice.
var atOne = []string{"QUORUM", "CALL", "one", "one"}

// value returns the present value of a session.
func (l *ledger) value(n int) string {
	version := uint64(1)
	for _, end := range []int{l.Overwritten, l.Repaired} {
		if n < end {
			version++
		}
	}
	return strings.Repeat(strconv.FormatUint(harness.Mix(uint64(n)<<2|version)|1<<63, 16), 3)[:sessionBytes]
}

// deadline returns the Unix millisecond at which a session ends. Every second one does.
func (l *ledger) deadline(n int) int64 {
	if n%2 == 0 {
		return math.MaxInt64
	}
	return l.Began.UnixMilli() + int64(harness.Mix(uint64(n))%uint64(longestSession.Milliseconds()))
}

// livingAt counts the sessions that have not ended at a time.
func (l *ledger) livingAt(t time.Time) (living int) {
	for n := range l.Keys {
		if l.deadline(n) > t.UnixMilli() {
			living++
		}
	}
	return living
}

// batches passes the numbers from from up to to to fn, on several connections.
func (s *sessions) batches(ctx context.Context, from, to int, fn operation) error {
	return s.d.each(ctx, sessionClients, func(c *lab.Conn, client, round int) error {
		at := from + (round*sessionClients+client)*sessionDepth
		if at >= to {
			return errDone
		}
		return fn(c, harness.Numbers(at, min(at+sessionDepth, to), 1))
	})
}

// set returns the operation that writes sessions, with some words before each command.
func (s *sessions) set(before ...string) operation {
	return func(c *lab.Conn, keys []int) error {
		commands := make([][]string, len(keys))
		for i, n := range keys {
			commands[i] = append(slices.Clip(before), "SET", sessionPrefix+strconv.Itoa(n), s.value(n))
			if end := s.deadline(n); end != math.MaxInt64 {
				commands[i] = append(commands[i], "PXAT", strconv.FormatInt(end, 10))
			}
		}
		_, err := s.d.send(c, commands...)
		return err
	}
}

// get is like set, and checks that sessions have their values exactly until they end.
func (s *sessions) get(before ...string) operation {
	return func(c *lab.Conn, keys []int) error {
		commands, began := make([][]string, len(keys)), time.Now().UnixMilli()
		for i, n := range keys {
			commands[i] = append(slices.Clip(before), "GET", sessionPrefix+strconv.Itoa(n))
		}
		replies, err := s.d.send(c, commands...)
		for i, r := range replies {
			end := s.deadline(keys[i])
			lives, hasEnded := r.Text == s.value(keys[i]) && end >= began, r.Nil && end <= time.Now().UnixMilli()
			if !lives && !hasEnded {
				return fmt.Errorf("session %d has the wrong value %q", keys[i], r.Text)
			}
		}
		return err
	}
}

// sample applies an operation to a hundredth of the sessions, at random.
func (s *sessions) sample(ctx context.Context, fn operation) error {
	return s.batches(ctx, 0, s.Keys/100, func(c *lab.Conn, keys []int) error {
		for i := range keys {
			keys[i] = rand.N(s.Keys)
		}
		return fn(c, keys)
	})
}

// scan checks that SCAN returns each living session once, and the values of a hundredth of them.
func (s *sessions) scan(ctx context.Context) (string, error) {
	cursor, seen, found, began := "0", make([]bool, s.Keys), 0, time.Now().UnixMilli()
	err := s.d.each(ctx, 1, func(c *lab.Conn, _, round int) error {
		if cursor == "0" && round > 0 {
			return errDone
		}
		replies, err := s.d.send(c, []string{"SCAN", cursor, "COUNT", "1000"})
		if err != nil {
			return err
		}
		cursor = replies[0].Items[0].Text
		var keys []int
		for _, name := range replies[0].Items[1].Items {
			n, err := strconv.Atoi(strings.TrimPrefix(name.Text, sessionPrefix))
			isKnown := err == nil && n < len(seen)
			if !isKnown || seen[n] || s.deadline(n) < began {
				return fmt.Errorf("SCAN returns %q, which is unknown, repeated or expired", name.Text)
			}
			keys, seen[n] = append(keys, n), true
		}
		found += len(keys)
		return s.get()(c, keys[:(len(keys)+99)/100])
	})
	for n := 0; n < len(seen) && err == nil; n++ {
		if !seen[n] && s.deadline(n) > time.Now().UnixMilli() {
			err = fmt.Errorf("SCAN misses session %d", n)
		}
	}
	return fmt.Sprintf("%d keys", found), err
}
