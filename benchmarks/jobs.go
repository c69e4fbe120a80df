//go:build linux

package main

import (
	"context"
	"crypto/sha1"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"kvstore/benchmarks/harness"
)

// jobScript adds a job, takes one, or finishes one. Like the scripts of BullMQ it declares the keys of its queue,
// makes up that of the job, and ignores the replies of most writes.
const jobScript = `
local waiting, running, done, counter, settings, events, signal, delayed = unpack(KEYS)
local step, id = ARGV[2]
if redis.call("hexists", settings, "paused") == 1 then return end
if step == "added" then
	id = redis.call("incr", counter)
	redis.call("lpush", waiting, id)
	redis.call("zadd", signal, 0, "work")
elseif step == "taken" then
	id = redis.call("zrangebyscore", delayed, 0, 1)[1] or redis.call("rpoplpush", waiting, running)
	redis.call("set", ARGV[1] .. id .. ":owner", "worker", "px", 30000)
else
	id = redis.call("rpop", running)
	assert(redis.call("del", ARGV[1] .. id .. ":owner") == 1, "the job has no owner")
	redis.call("zadd", done, id, id)
end
redis.call("hset", ARGV[1] .. id, step, ARGV[3])
redis.call("xadd", events, "maxlen", "~", 10000, "*", step, id)
return redis.call("hgetall", ARGV[1] .. id)`

// jobQueue returns a program whose operation is the life of one job. All its keys have a prefix.
func jobQueue(prefix string) program {
	call := []string{"EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(jobScript))), "8"}
	for key := range strings.FieldsSeq("waiting running done counter settings events signal delayed") {
		call = append(call, prefix+key)
	}
	p := program{script: jobScript, replies: 3}
	for _, step := range []string{"added", "taken", "finished"} {
		p.request += request(append(call, prefix, step, payload)...)
	}
	return p
}

// startPrimaries starts one redis-server, and three nodes in each mode with and without a preferred primary.
func (b *bench) startPrimaries(ctx context.Context, dir string) ([]target, error) {
	redis, err := harness.StartRedis(ctx, dir)
	if err != nil {
		return nil, err
	}
	spread, err := b.startModes(ctx, filepath.Join(dir, "spread"))
	targets := append([]target{redisTarget("redis", redis)}, spread...)
	if err != nil {
		return targets, err
	}
	preferred, err := b.startModes(ctx, filepath.Join(dir, "preferred"))
	for _, t := range preferred {
		t.name += ", preferred"
		if targets = append(targets, t); err == nil {
			err = b.preferFirst(ctx, t)
		}
	}
	return targets, err
}

// preferFirst makes the node of the clients the primary of all keys.
func (b *bench) preferFirst(ctx context.Context, t target) error {
	n := t.nodes[0]
	if out, err := exec.CommandContext(ctx, b.program, "cluster", "prefer", n.Name, "--yes", "--admin.listen="+n.Admin).CombinedOutput(); err != nil {
		return fmt.Errorf("prefer %s: %w: %s", n.Name, err, out)
	}
	return nil
}
