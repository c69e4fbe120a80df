package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/op"
)

// Pipeliners with Config.Transacting share a family of keys, of which the first two have one slot. Every
// write has a value of its own, and most append it. So a value tells the history of its key.
const (
	familySize = 5
	// familyCommands is the number of commands after which a new family begins. It keeps values short.
	familyCommands = 300
)

// appendScript appends to undeclared keys. Its arguments are pairs of key and value.
const appendScript = "local r = {} for i = 1, #ARGV, 2 do r[#r+1] = redis.call('append', ARGV[i], ARGV[i+1]) end return r"

func familyKey(family, i int) string {
	return fmt.Sprintf([]string{"{%d}.%d", "(%d).%d"}[min(i/2, 1)], family, i)
}

// transactionProfiles returns the profiles whose pipeliners send transactions.
func transactionProfiles() []profile {
	transacting := func(c *Config, r *rand.Rand) {
		pipelined(c, r)
		c.Transacting, c.Shared, c.Loops = true, nil, 1+r.IntN(3)
		c.ThinkTime = time.Duration(100+r.IntN(2)*20_000) * time.Microsecond
	}
	return []profile{
		{"transactions", func(c *Config, r *rand.Rand) {
			transacting(c, r)
			if c.Present = true; r.IntN(2) == 0 {
				planned(c, r)
			}
		}},
		{"transactions and faults", func(c *Config, r *rand.Rand) {
			transacting(c, r)
			c.Single, c.Faults, c.Mode = true, []Fault{Restart, Pause, Kill, Kill, Isolate}, op.Strict
			c.FaultEvery, c.FaultFor = time.Second, time.Duration(100+r.IntN(3000))*time.Millisecond
			c.ThinkTime, c.OnChange, c.Patient = time.Duration(20+r.IntN(200))*time.Millisecond, 100, true
		}},
	}
}

// drawTransactions creates a pipeline of transactions and single commands.
func (c *pipeliner) drawTransactions() (pipeline [][]string) {
	family := len(c.w.commands) / familyCommands
	for range 1 + c.rand.IntN(2) {
		among := []int{2, familySize}[c.rand.IntN(2)]
		key := func() string { return familyKey(family, c.rand.IntN(among)) }
		add := func(key string, patterns ...string) {
			pipeline = append(pipeline, c.command(patterns, key, familyKey(family, 1)))
		}
		watched := ""
		switch c.rand.IntN(8) {
		case 0:
			add(key(), "append K V")
			continue
		case 1:
			add(familyKey(family, 0), "mset K V L V", "mget K L")
			continue
		case 4:
			script := []string{"eval", appendScript, "1", key()}
			for range 1 + c.rand.IntN(3) {
				script = append(script, c.command([]string{"K V"}, key(), "")...)
			}
			pipeline = append(pipeline, script)
			continue
		case 2, 3:
			watched = key()
			add(watched, "watch K")
			add(watched, "get K")
		}
		if add("", "multi"); watched != "" {
			add(watched, "get K")
		}
		for range 1 + c.rand.IntN(4) {
			add(key(), "append K V", "append K V", "append K V", "get K", "get K", "getset K V", "set K V")
		}
		add("", "exec")
	}
	return pipeline
}

// readFamilies returns a transaction for each family that reads all its keys.
func (w *World) readFamilies() (pipeline [][]string) {
	for family := range len(w.commands)/familyCommands + 1 {
		read := []string{"mget"}
		for i := range familySize {
			read = append(read, familyKey(family, i))
		}
		pipeline = slices.Concat(pipeline, [][]string{{"multi"}, read, {"exec"}})
	}
	return pipeline
}

// placeInFamily returns the family of a key, and its place there.
func placeInFamily(key string) (family string, i int) {
	family, place, _ := strings.Cut(key, ".")
	return strings.Trim(family, "{}()"), int(place[0] - '0')
}
