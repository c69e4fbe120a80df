package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// The keys of a KeySpec with cachedPrefix are in cachedDatabase, and all others in database 0.
const cachedPrefix, cachedDatabase = "cached", 1

func databaseOf(key string) uint8 {
	if strings.HasPrefix(key, cachedPrefix) {
		return cachedDatabase
	}
	return 0
}

func tokenOf(key string) ring.Token { return ring.TokenOf(databaseOf(key), []byte(key)) }

// mayAddCache puts a full cache beside the keys of an eighth of the short runs. Those keys are protected, so all their
// checks still hold. Pipeliners would get OOM. Such a run has no upgrade.
func (c *Config) mayAddCache(always bool) {
	r := rand.New(rand.NewPCG(c.Seed, 41))
	isDrawn := r.IntN(8) == 0 && c.short() || always
	if !isDrawn || c.Pipeliners > 0 || isLarge(c.Seed) {
		return
	}
	c.Cache = evict.Limit{Bytes: 500 << r.IntN(4), Policy: evict.AllKeysLRU, Strict: true, Protected: evict.AllBut(cachedDatabase)}
	c.Earlier = nil
	requireMajority(c) // a member may be abandoned
	for i := range 1 + len(c.Keys)/4 {
		k := KeySpec{Name: fmt.Sprint(cachedPrefix, i), Commands: []string{"set", "setpx", "get"}, R: []op.Level{op.Quorum}, Mode: Sloppily}
		if k.W = k.R; c.StrictOnly {
			k.Mode = Strictly
		}
		c.Keys = append(c.Keys, k)
	}
}

// Eviction is the acknowledged eviction of a key whose newest version was Dot.
type Eviction struct {
	Key string
	Dot vclock.Dot
	At  time.Duration // since the start of the run
}

func (w *World) recordEviction(k replica.Key, newest vclock.Dot) {
	w.note("%s is evicted at version %v", k.Name, newest)
	if w.c.Cache.Protected.Has(k.DB) || k.DB == replica.Journals {
		w.fail("evicted", "%q is a journal, or in a protected database", k.Name)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.evicted = append(w.evicted, Eviction{string(k.Name), newest, time.Since(w.began)})
}

// recordAbandoned notes that a machine may hold versions whose tombstones are collected, until it is filled.
func (w *World) recordAbandoned(id ring.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.abandoned, id) {
		w.abandoned = append(w.abandoned, id)
	}
}

func (w *World) wasAbandoned(m int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.abandoned, w.machines[m].nodeID)
}

// CheckEvictions checks that the policy allows each eviction, and that it lasts like a DEL.
func (r *Result) CheckEvictions() error {
	if r.Config.Unrecorded {
		return nil // the scene checks its own keys
	}
	for _, e := range r.Evictions {
		was, policy := r.Dots[e.Dot], r.Config.Cache.Policy
		isCovered := policy == evict.AllKeysLRU || policy == evict.VolatileLRU && was.Deadline != 0
		if !isCovered || was.Strict && !r.Config.Cache.Strict {
			return fmt.Errorf("key %s: the policy does not allow to evict %+v", e.Key, was)
		}
		if err := r.checkStaysEvicted(e); err != nil {
			return err
		}
	}
	return nil
}

// checkStaysEvicted looks for the evicted version, and for those that it had replaced. Reads count only where
// quorums are known to meet.
func (r *Result) checkStaysEvicted(e Eviction) error {
	isGone := func(d vclock.Dot) bool { return d == e.Dot || r.Dots.replaces(e.Dot, d) }
	if len(r.Disks) > 0 {
		final, err := r.object(r.Replicas[e.Key][0], e.Key)
		if err != nil {
			return err
		}
		for i := range final.Siblings {
			if s := &final.Siblings[i]; isGone(s.Dot) {
				return fmt.Errorf("key %s: %v %q has returned after the eviction of %v", e.Key, s.Dot, brief(payload(s)), e.Dot)
			}
		}
	}
	if !slices.ContainsFunc(r.Config.Keys, func(k KeySpec) bool { return k.Name == e.Key && k.Check == Cached }) {
		return nil
	}
	made := r.Dots.made()
	for _, write := range r.ops(e.Key) {
		dots := made[write.ID]
		if write.Value == "" || len(dots) == 0 || slices.ContainsFunc(dots, func(d vclock.Dot) bool { return !isGone(d) }) {
			continue
		}
		for _, read := range r.ops(e.Key) {
			if read.At > e.At && read.Outcome == Acknowledged && read.Reply.Text == write.Value {
				return fmt.Errorf("operation %d read %q after the eviction of %v at %v", read.ID, brief(write.Value), e.Dot, e.At)
			}
		}
	}
	return nil
}

// CheckCached is CheckFresh for a key that may be missing at any time.
func CheckCached(ops []*Op) error {
	var found []*Op
	for _, o := range ops {
		if o.Command == "setpx" {
			o = new(*o)
			o.Command = "set"
		}
		if o.Command != "get" || !o.Reply.Nil {
			found = append(found, o)
		}
	}
	return CheckFresh(found, found)
}
