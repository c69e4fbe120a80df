package txn

import (
	"bytes"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/vary"
)

// Without a replica of a key this node cannot guess, so each step on such a key takes a round trip. When that happens a
// second time, the run fetches all such keys that its program declares.

const (
	// minFetched is the number of keys from which that saves round trips.
	minFetched = 2
	// maxFetched bounds the reads that a run has under way.
	maxFetched = 512
)

// fetchIfLacking comes before some steps are guessed.
func (d *detached) fetchIfLacking(steps []op.Step) {
	lacks := func(s op.Step) bool { return d.guesser.Lacks(&s, ring.TokenOf(s.DB, s.Key)) }
	if v := d.local.v; len(v.Ring.Members) <= v.Ring.N || !slices.ContainsFunc(steps, lacks) {
		return
	}
	if d.lacked++; d.lacked != 2 {
		return
	}
	var keys []replica.Key
	isListed := make(map[ring.Token]bool)
	d.programs.Keys(d.job.Cmd.Args, func(db uint8, name []byte) {
		if token := ring.TokenOf(db, name); len(keys) < vary.Fetched.Or(maxFetched) && !isListed[token] && d.guesser.Wants(token) {
			keys, isListed[token] = append(keys, replica.Key{Token: token, DB: db, Name: bytes.Clone(name)}), true
		}
	})
	if len(keys) < minFetched {
		return
	}
	levels := op.Levels{R: op.One, W: op.One, Mode: op.Strict, Timeout: d.local.timeout()}
	d.guesser.Fetch(keys, func(k replica.Key, then func(*vclock.Object, error)) { d.c.reads.ReadKey(k, levels, then) })
}
