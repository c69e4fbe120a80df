//go:build linux

package main

import (
	"fmt"

	"kvstore/benchmarks/harness"
)

// lengthOf has the command that counts the collection of a workload.
var lengthOf = map[string][]string{
	"LPUSH": {"LLEN", "mylist"}, "RPUSH": {"LLEN", "mylist"}, "SADD": {"SCARD", "myset"}, "HSET": {"HLEN", "myhash"}, "ZADD": {"ZCARD", "myzset"},
	"XADD": {"XLEN", "stream"}, "XADD MAXLEN ~": {"XLEN", "trimmed"}, "HSET, one hash": {"HLEN", "hash"}, "HSET, 16 hashes": {"HLEN", "hash:00"},
	"leaderboard": {"ZCARD", "board"}, "top 10": {"ZCARD", "board"}, "RPUSH 1 KiB": {"LLEN", "events"},
}

// noteLength asks a target how large the workload's collection has become, because a write costs more in a larger one.
func (c *comparison) noteLength(t target) error {
	command := lengthOf[c.workload.test]
	if command == nil {
		return nil
	}
	reply, err := harness.Ask(t.address, command...)
	c.elements = reply.Text
	return err
}

// title returns the name of the comparison's row.
func (c *comparison) title() string {
	if c.elements == "" {
		return c.workload.String()
	}
	return fmt.Sprintf("%s (%s elements)", c.workload, c.elements)
}
