//go:build linux

package main

import (
	"math/rand/v2"

	"kvstore/benchmarks/harness"
)

const (
	manyClients = 50
	pipeline    = 16
	keyCount    = 100_000
	valueSize   = 100
	// applicationKeys is small, because each system loads these pages and sessions with flushes.
	applicationKeys = harness.ApplicationKeys / 10
)

// load is a row of the tables. A request is one packet of commands, or one call of etcd.
type load struct {
	name       string
	clients    int
	operations int // that a request counts for
	puts       int // in a request to etcd; 0 if etcd cannot serve the load
	// packets returns a function that draws the requests of one client.
	packets func() func() [][]string
}

var loads = []load{
	{"`SET`, 50 clients", manyClients, 1, 1, sets(1)},
	{"`MULTI`, 50 clients", manyClients, 1, 2, transactions},
	{"the application", manyClients, pipeline, 0, application},
	{"`SET -P 16`", manyClients, pipeline, pipeline, sets(pipeline)},
	{"`SET`, one client", 1, 1, 1, sets(1)},
}

// hotLoads write one key. Only -against measures them.
var hotLoads = []load{
	{"`INCR -P 16`, one key", manyClients, pipeline, 0, repeated(func() []string { return []string{"INCR", "hot:counter"} })},
	{"`LPUSH -P 16`, one key", manyClients, pipeline, 0, repeated(func() []string { return []string{"LPUSH", "hot:list", drawValue()} })},
	{"`HSET -P 16`, one key", manyClients, pipeline, 0, repeated(func() []string { return []string{"HSET", "hot:hash", drawKeys(1)[0], drawValue()} })},
}

// drawKeys returns random keys. They differ, because etcd refuses a Txn that puts a key twice.
func drawKeys(count int) []string {
	keys, share := make([]string, count), keyCount/count
	for i := range keys {
		keys[i] = harness.Key(i*share + rand.IntN(share))
	}
	return keys
}

func drawValue() string { return harness.SomeText(valueSize) }

func sets(count int) func() func() [][]string {
	return func() func() [][]string {
		return func() (packet [][]string) {
			for _, key := range drawKeys(count) {
				packet = append(packet, []string{"SET", key, drawValue()})
			}
			return packet
		}
	}
}

func transactions() func() [][]string {
	return func() [][]string {
		keys := drawKeys(2)
		return [][]string{{"MULTI"}, {"SET", keys[0], drawValue()}, {"INCR", "count:" + keys[1]}, {"EXEC"}}
	}
}

func application() func() [][]string {
	return repeated(harness.ApplicationMix(applicationKeys))()
}

// repeated returns the packets of a pipeline of drawn commands.
func repeated(draw func() []string) func() func() [][]string {
	return func() func() [][]string {
		return func() (packet [][]string) {
			for range pipeline {
				packet = append(packet, draw())
			}
			return packet
		}
	}
}
