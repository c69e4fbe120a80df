//go:build linux

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha1"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/resp"
)

// program is a workload whose operation may be several commands. redis-benchmark cannot send those,
// so this file has clients of its own.
type program struct {
	script      string // loaded before a run
	request     string // one operation, with keyDigits where its number belongs, and at most one noise
	replies     int    // to it
	subscribers int    // of channel
	keys        int    // that the numbers are drawn from, unless it is 0
	before      string // one command, sent before each run
	// packets says after how many round trips a client sends the same bytes again; 0 for never. It then leaves the
	// processors to the server.
	packets int
	// writes says that each round trip ends with harness.AwaitReplica at a target that asks for it.
	writes bool
	// mix replaces request if the operations differ. It returns a function that draws a command.
	mix func(keys int) func() []string
}

const (
	keyDigits    = "########"
	clientDigits = "@@"
	channel      = "news"

	unlockScript  = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`
	limiterScript = `local n = redis.call("incr", KEYS[1]) if n == 1 then redis.call("pexpire", KEYS[1], ARGV[1]) end return n`
)

var (
	payload  = strings.Repeat("x", valueSize)
	programs = map[string]program{
		"lock, unlock": {script: unlockScript, replies: 2,
			request: request("SET", "lock:"+keyDigits, "token", "NX", "PX", "30000") + evalsha(unlockScript, "lock:"+keyDigits, "token")},
		"rate limiter":   {script: limiterScript, replies: 1, request: evalsha(limiterScript, "rate:"+keyDigits, "60000")},
		"application":    {replies: 1, writes: true, mix: harness.ApplicationMix},
		"MULTI 10 SETs":  multi(10),
		"write":          {replies: 1, writes: true, keys: 100_000, request: request("SET", "key:"+keyDigits, payload)},
		"read":           {replies: 1, keys: 100_000, request: request("GET", "key:"+keyDigits)},
		"SET of 10x":     {replies: 1, request: request("SET", "one:"+keyDigits, strings.Repeat(payload, 10))},
		"HSET, one hash": {replies: 1, request: request("HSET", "hash", "field:"+keyDigits, payload)},
		"XADD":           {replies: 1, request: request("XADD", "stream", "*", "field", payload)},
		"XADD MAXLEN ~":  {replies: 1, request: request("XADD", "trimmed", "MAXLEN", "~", "1000", "*", "field", payload)},
		"queue":          {replies: 2, request: request("LPUSH", "jobs", noise(300)) + request("BRPOP", "jobs", "10")},
		"jobs":           jobQueue("mail:"),
		"jobs, hash tag": jobQueue("{mail}:"),
		"leaderboard":    {replies: 1, keys: 100_000, request: request("ZINCRBY", "board", "17", "player:"+keyDigits)},
		"top 10":         {replies: 1, request: request("ZREVRANGE", "board", "0", "9", "WITHSCORES")},
		"SET 4 KiB":      {replies: 1, keys: 50_000, request: request("SET", "page:"+keyDigits, noise(4096))},
		"GET 4 KiB":      {replies: 1, keys: 50_000, request: request("GET", "page:"+keyDigits)},
		"RPUSH 1 KiB":    {replies: 1, before: request("DEL", "events"), request: request("RPUSH", "events", noise(1024))},
		"SET 1 KiB":      onDocuments("SET", "text:", order()),
		"GET 1 KiB":      onDocuments("GET", "text:"),
		"JSON.SET":       onDocuments("JSON.SET", "order:", "$", order()),
		"JSON.GET":       onDocuments("JSON.GET", "order:"),
		"JSON.GET path":  onDocuments("JSON.GET", "order:", "$.views"),
		"JSON.NUMINCRBY": onDocuments("JSON.NUMINCRBY", "order:", "$.views", "1"),
		"PUBLISH to 1":   publisher(1),
		"PUBLISH to 10":  publisher(10),
		"PUBLISH to 100": publisher(100),

		"SADD, new members":      onItems("SADD", "members"),
		"BF.ADD, 1 million":      onItems("BF.ADD", "million"),
		"BF.ADD, 100 million":    onItems("BF.ADD", "hundred"),
		"BF.EXISTS, 100 million": onItems("BF.EXISTS", "hundred"),

		"SET, long packets": {replies: 1, packets: 6, request: request("SET", "k:"+keyDigits, "xxx")},
		"GET, long packets": {replies: 1, packets: 6, request: request("GET", "k:"+keyDigits)},
		"HSET, 16 hashes":   {replies: 1, packets: 1, keys: 1000, request: request("HSET", "hash:"+clientDigits, keyDigits, "xxx")},
	}
)

// programStages has a stage for each program. "SET of 10x" has the data of the transaction in one key.
func programStages() (list []stage) {
	for _, name := range []string{"lock, unlock", "rate limiter", "MULTI 10 SETs", "SET of 10x", "HSET, one hash", "XADD", "XADD MAXLEN ~"} {
		list = append(list, stage{workloads: []workload{{name, 1}, {name, 16}}})
	}
	return append(list,
		stage{workloads: []workload{{"queue", 1}, {"leaderboard", 1}, {"leaderboard", 16}, {"top 10", 16}}},
		stage{workloads: []workload{{"SET 4 KiB", 16}, {"GET 4 KiB", 16}, {"RPUSH 1 KiB", 16}}},
		stage{workloads: []workload{{"PUBLISH to 1", 1}, {"PUBLISH to 10", 1}, {"PUBLISH to 100", 1}}})
}

// noise stands for a value of that size which differs in each operation, and does not compress well.
func noise(size int) string { return strings.Repeat("~", size) }

func request(args ...string) string { return string(resp.AppendBulkArray(nil, args...)) }

func evalsha(script, key, arg string) string {
	return request("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(script))), "1", key, arg)
}

func multi(sets int) program {
	p := program{request: request("MULTI"), replies: 2 + sets}
	for i := range sets {
		p.request += request("SET", fmt.Sprintf("{%s}:%d", keyDigits, i), payload)
	}
	p.request += request("EXEC")
	return p
}

func publisher(subscribers int) program {
	return program{request: request("PUBLISH", channel, payload), replies: 1, subscribers: subscribers}
}

// connection is a client that skips replies instead of parsing them.
type connection struct {
	net.Conn
	in *bufio.Reader
}

// connect returns a connection that has sent its first request. It is closed when ctx ends.
func connect(ctx context.Context, address, first string, replies int) (c connection, err error) {
	if c.Conn, err = new(net.Dialer).DialContext(ctx, "tcp", address); err != nil {
		return c, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	c.in = bufio.NewReaderSize(c.Conn, 64<<10)
	return c, c.exchange([]byte(first), replies)
}

func (c connection) exchange(request []byte, replies int) error {
	if _, err := c.Write(request); err != nil {
		return err
	}
	return c.readReplies(replies)
}

// errorReply is the line of an error that a server has sent.
type errorReply string

func (e errorReply) Error() string { return string(e) }

// readReplies skips replies, and returns the first errorReply among them.
func (c connection) readReplies(replies int) (first error) {
	for ; replies > 0; replies-- {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		n, _ := resp.ParseInt64(bytes.TrimSpace(line[1:])) // only lengths are used
		switch {
		case line[0] == '-':
			first = cmp.Or[error](first, errorReply(bytes.TrimSpace(line)))
		case line[0] == '*':
			replies += int(max(n, 0))
		case line[0] == '$' && n >= 0:
			if _, err := c.in.Discard(int(n) + len("\r\n")); err != nil {
				return err
			}
		}
	}
	return first
}

// filler returns a function that appends the operations of one round trip.
func (p program) filler(pipeline, keys int) func([]byte) []byte {
	if p.mix != nil {
		return mixedFiller(pipeline, p.mix(keys))
	}
	parts := strings.Split(p.request, keyDigits)
	noiseAt, noiseSize := strings.Index(p.request, "~~"), strings.Count(p.request, "~")
	var number []byte
	return func(batch []byte) []byte {
		for range pipeline {
			batch, number = append(batch, parts[0]...), fmt.Appendf(number[:0], "%0*d", len(keyDigits), rand.IntN(cmp.Or(p.keys, keys)))
			for _, part := range parts[1:] {
				batch = append(append(batch, number...), part...)
			}
			if noiseAt >= 0 {
				from := rand.IntN(len(harness.Noise()) - noiseSize)
				copy(batch[len(batch)-len(p.request)+noiseAt:], harness.Noise()[from:from+noiseSize])
			}
		}
		return batch
	}
}

// send makes a round trip for each element of took, and stores its time there.
func (p program) send(c connection, pipeline, keys int, took []time.Duration) error {
	packets, fill := make([][]byte, max(p.packets, 1)), p.filler(pipeline, keys)
	replies := pipeline * p.replies
	if p.writes {
		replies++
	}
	for i := range took {
		packet := &packets[i%len(packets)]
		if p.packets == 0 || i < p.packets {
			if *packet = fill((*packet)[:0]); p.writes {
				*packet = append(*packet, request(harness.AwaitReplica...)...)
			}
		}
		began := time.Now()
		if err := c.exchange(*packet, replies); err != nil {
			return err
		}
		took[i] = time.Since(began)
	}
	return nil
}

// connectAll returns the work of all clients and subscribers. Subscribers use all nodes in turn.
func (p program) connectAll(ctx context.Context, t target, pipeline, keys int, took []time.Duration) (work []func() error, err error) {
	if p.before != "" {
		if _, err := connect(ctx, t.address, p.before, 1); err != nil {
			return nil, err
		}
	}
	for i := range p.subscribers {
		address := t.address
		if len(t.nodes) > 0 {
			address = t.nodes[(i+1)%len(t.nodes)].Client
		}
		c, err := connect(ctx, address, request("SUBSCRIBE", channel), 1)
		if err != nil {
			return nil, err
		}
		work = append(work, func() error {
			_, err := c.in.Discard(len(took) * pipeline * len(request("message", channel, payload)))
			return err
		})
	}
	for own := range slices.Chunk(took, (len(took)-1)/t.connections()+1) {
		address := t.address
		if t.spread {
			address = t.nodes[len(work)%len(t.nodes)].Client
		}
		c, err := connect(ctx, address, request("SCRIPT", "LOAD", p.script), 1)
		if err != nil {
			return nil, err
		}
		client := p
		client.writes = p.writes && t.waits
		client.request = strings.ReplaceAll(p.request, clientDigits, fmt.Sprintf("%0*d", len(clientDigits), len(work)))
		work = append(work, func() error { return client.send(c, pipeline, keys, own) })
	}
	return work, nil
}

// run runs count operations. It ends when every subscriber has every message.
func (p program) run(ctx context.Context, t target, w workload, count, keys int) (m measurement, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*time.Minute, io.ErrNoProgress)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if t.unpipelined {
		w.pipeline = 1
	}
	took := make([]time.Duration, max(count/w.pipeline, 1))
	work, err := p.connectAll(ctx, t, w.pipeline, keys, took)
	if err != nil {
		fail(err)
	}
	var wg sync.WaitGroup
	began := time.Now()
	for _, do := range work {
		wg.Go(func() {
			if err := do(); err != nil {
				fail(err)
			}
		})
	}
	if wg.Wait(); ctx.Err() != nil {
		return m, fmt.Errorf("%s, %s: %w", t.name, w, context.Cause(ctx))
	}
	m[opsPerSecond] = float64(len(took)*w.pipeline) / time.Since(began).Seconds()
	slices.Sort(took)
	for figure, percent := range map[int]int{p50: 50, p99: 99, longest: 100} {
		m[figure] = took[(len(took)-1)*percent/100].Seconds() * 1000
	}
	return m, nil
}
