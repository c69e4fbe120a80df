package logged

import (
	"errors"
	"math/bits"
	"sync"

	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
)

// ErrMixed refuses a program that has reached both kinds of databases. Package command mostly does so first. Nothing was written.
var ErrMixed = errors.New("a cluster with a replicated log runs no transaction or script on both strict and sloppy databases")

// Coordinator runs the logged requests of a node.
type Coordinator struct {
	node     *nodestate.Node
	replicas *replicate.Coordinator
	reads    *reads.Coordinator
	writes   Writes

	bursts, replies, waits, followerReads, remoteReads, servedReads sync.Pool
}

// Writes is all that this package needs of package writes.
type Writes interface {
	// IsHeld reports whether a write or a claim holds a key. The caller holds the key's lock.
	IsHeld(ring.Token) bool
	// JournalAdmits reports whether no transaction on several partitions holds a key. The caller holds the key's lock.
	JournalAdmits(to *replicate.Target, k replica.Key) bool
	// Programs returns the interpreter of transactions, or nil.
	Programs() op.Programs
	// Submit starts a write or a transaction the general way.
	Submit(*quorum.View, *op.Request)
	// StartQuery runs a read at the leader.
	StartQuery(*op.Request, reads.Query)
}

// New returns the coordinator of a node's logged requests.
func New(node *nodestate.Node, replicas *replicate.Coordinator, r *reads.Coordinator) *Coordinator {
	c := &Coordinator{node: node, replicas: replicas, reads: r}
	c.followerReads.New = func() any { return &followerRead{c: c} }
	c.remoteReads.New = func() any { return &remoteRead{c: c} }
	c.servedReads.New = func() any { return &servedRead{c: c} }
	c.bursts.New = func() any { return newBurst(c) }
	c.replies.New = func() any { return &replies{c: c} }
	c.waits.New = func() any { return &wait{c: c} }
	return c
}

// Connect sets the layer above. It comes before the first request.
func (c *Coordinator) Connect(w Writes) { c.writes = w }

// IsOn reports whether the partitions have replicated logs. v may be nil.
func (c *Coordinator) IsOn(v *quorum.View) bool {
	return v != nil && c.node.Options.AgreementOf(v.Ring).HasLogs()
}

// HasOneLog is IsOn for a cluster with one partition, unless it mixes keys. That log orders all strict keys, so nothing needs a journal.
func (c *Coordinator) HasOneLog(v *quorum.View) bool { return c.Covers(v, 0) && v.Ring.Q == 1 }

// Covers reports whether all keys of a database are logged. v may be nil.
func (c *Coordinator) Covers(v *quorum.View, db uint8) bool {
	return v != nil && c.node.LogsDatabase(v.Ring, db)
}

// CoversLevels reports whether a write or a transaction at some levels is logged. In a database that Covers has, Raise has made it so.
func (c *Coordinator) CoversLevels(v *quorum.View, l op.Levels) bool {
	if l.Mode != op.Strict || !c.IsOn(v) {
		return false
	}
	return !c.node.MixesKeys(v) || l.W.IsMajority(v.Ring.EffectiveN())
}

// CoversWrite reports whether a write on a database is logged from its beginning.
func (c *Coordinator) CoversWrite(v *quorum.View, db uint8, l op.Levels) bool {
	return c.Covers(v, db) || c.node.MixesKeys(v) && c.CoversLevels(v, l)
}

// Of returns the local log of a partition, or nil unless this node is a replica in a view. That view must have logs.
func (c *Coordinator) Of(v *quorum.View, p ring.Partition) *replog.Log {
	if v.Local[p] < 0 {
		return nil
	}
	return c.node.Options.Logs.Of(p)
}

// LogOf returns the local log that has a key if that is strict, or nil if this node has none. v may be nil.
func (c *Coordinator) LogOf(v *quorum.View, db uint8, t ring.Token) *replog.Log {
	if !c.Covers(v, db) && !c.node.MixesKeys(v) {
		return nil
	}
	return c.Of(v, v.Ring.PartitionOf(t))
}

// Serving returns the log of a key that Covers has, if this node leads it and may run commands. Otherwise it returns nil.
func (c *Coordinator) Serving(v *quorum.View, db uint8, t ring.Token) *replog.Log {
	if log := c.LogOf(v, db, t); log != nil && log.Status().IsServing && c.Covers(v, db) {
		return log
	}
	return nil
}

// Raise returns the levels at which a logged request runs, which are a majority. above is the level that the request asks for
// beyond that, or 0; see AwaitLevel.
func (c *Coordinator) Raise(v *quorum.View, r *op.Request) (l op.Levels, above op.Level, _ error) {
	n := v.Ring.EffectiveN()
	l = quorum.RaiseToStrict(r.Levels.Or(c.node.Defaults()), n)
	if max(l.R.Count(n, 0), l.W.Count(n, 0)) > n {
		return l, 0, op.ErrLevel
	}
	asked := l.R
	if writes(r) {
		asked = l.W
	}
	if !r.AwaitsLevel && IsAboveMajority(v, asked) {
		above = asked
	}
	l.R, l.W, l.Timeout = op.Quorum, op.Quorum, r.Levels.Timeout
	return l, above, nil
}

// IsAboveMajority reports whether a level asks for more than a commit.
func IsAboveMajority(v *quorum.View, l op.Level) bool {
	n := v.Ring.EffectiveN()
	return l == op.EachQuorum || l.Count(n, 0) > op.Quorum.Count(n, 0)
}

func writes(r *op.Request) bool { return r.Op.Write && !r.OnlyReads }

// ReadsStores reports whether a request is a read of so few replicas that it may miss a majority. Their stores then answer it.
func (c *Coordinator) ReadsStores(v *quorum.View, r *op.Request) bool {
	level := r.Levels.Or(c.node.Defaults()).R
	if r.Op.Write || level == op.Quorum {
		return false
	}
	place := &v.Placements[v.Ring.PartitionOf(ring.TokenOf(r.DB, r.Key))]
	return 2*level.Count(place.N, bits.OnesCount64(place.Local)) < place.N
}

// Forward starts a request the general way, which finds the leader and may wait for it. That may be this node.
func (c *Coordinator) Forward(v *quorum.View, r *op.Request) {
	if r.Op.Write {
		r.Track.Begin()
		c.writes.Submit(v, r)
		return
	}
	if declines(r) {
		return
	}
	r.More = nil
	c.node.CountRead(r)
	c.writes.StartQuery(r, queryOf(replica.Key{Token: ring.TokenOf(r.DB, r.Key), DB: r.DB, Name: r.Key}, r.Args, false))
}

func queryOf(key replica.Key, args [][]byte, isCurrent bool) reads.Query {
	return reads.Query{Key: key, Args: args, Strict: true, Pending: true, Large: true, IsCurrent: isCurrent}
}
