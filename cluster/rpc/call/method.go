package call

import "kvstore/cluster/flush"

// Method names a service that nodes offer each other. Its value travels between nodes of several
// releases, so it never changes and is never used again.
type Method uint8

const (
	// Join asks to become a member; the body is a gossip.Meta, the answer a ring.
	Join Method = 1
	// 2 to 4 and 7 belong to old releases.

	// Ring asks for the ring.
	Ring Method = 5
	// Scan asks for a page of keys; see package keyspace.
	Scan Method = 6
	// Flush empties databases; see package keyspace.
	Flush Method = 8
	// Flushed asks up to when databases were flushed; see package keyspace.
	Flushed Method = 9
	// Handoff brings a batch of hints; the body and the answer are those of package hints.
	Handoff Method = 10
	// HintsOf asks for which nodes the callee keeps hints of a key; see package handoff.
	HintsOf Method = 11
	// 12 belongs to old releases.

	// AntiEntropy carries a request of package merkle.
	AntiEntropy Method = 13
	// Parting says that the caller leaves; body and answer are empty.
	Parting Method = 14
	// Reclaim asks for the consent of a member to take an old place in the ring; see package
	// node.
	Reclaim Method = 15
	// Consensus carries a request of package consensus.
	Consensus Method = 16
	// JoinLater is Join for a node that holds no data until an operator commits the plan.
	JoinLater Method = 17
	// Freeze asks for the promise that a member holds no data; the body is an epoch.
	Freeze Method = 18
	// Thaw gives that promise back; the body is an epoch.
	Thaw Method = 19
	// Barrier waits until a member goes by a ring; see package node.
	Barrier Method = 20
	// Report asks how far a member is with its transfers; see package node.
	Report Method = 21
	// Hot asks for the keys that the callee's clients use most; the answer is a hot.Report.
	Hot Method = 22
	// Lead asks for the leads of partitions; see package lead.
	Lead Method = 23
	// Recall asks for the last trace of the caller; see package node.
	Recall Method = 24
	// Trace says how far the caller is. The caller does not wait for the answer. See package
	// node.
	Trace Method = 25
	// Form carries a request of package forming; see package node.
	Form Method = 26
	// Count counts keys, with those that expire; see package keyspace.
	Count Method = 27
	// Scripts carries a request of package server/lua.
	Scripts Method = 34
	// Elements compares or brings elements of a large collection; see package replica.
	Elements Method = 42
	// Query runs a read of a large collection; see package writes.
	Query Method = 43
	// Greet carries a greeting of package server/sentinel, and so does its answer.
	Greet Method = 90
	// Vitals asks for the figures that the console shows; the answer is that of package console.
	Vitals Method = 55
	// Users carries a message of package registry.
	Users Method = 56
	// Functions is Users for the libraries of functions.
	Functions Method = 59
	// Prefixes is Users for the strict prefixes; see package prefix.
	Prefixes Method = 82

	// Receipt says what the caller has handed over to the callee; see package removal.
	Receipt Method = 52
	// Survey asks what speaks against the removal of dead members; see package removal.
	Survey Method = 53
	// Spread makes the callee send other replicas what they lack; see package removal.
	Spread Method = 54
	// Terms asks for promises; see package term.
	Terms Method = 60
	// Election carries messages of package election. The caller does not wait for the answer.
	Election Method = 62
	// Late asks for term.State.LateFrom (8) of a partition (2), both big endian.
	Late Method = 63
	// Log asks a replica of a replicated log to describe its store; see package replog.
	Log Method = 64
	// Yield makes the callee finish its transactions in partitions that it is about to lose; see package lead.
	Yield Method = 71
	// Owed lists the nodes that the caller owes hints. It does not wait for the answer. See package reach.
	Owed Method = 72
	// Pressure says how full the caller's cache is, and which keys its clients have read. It does not wait for
	// the answer. See package evict.
	Pressure Method = 80
	// Protected asks which databases the callee protects from eviction; see package evict.
	Protected Method = 83
	// Backup makes the callee write a backup, and reads it; see package node.
	Backup Method = 81
	// Release says how far the caller is with an upgrade, and so does its answer; see package release.
	Release Method = 100
	// Links asks for the recent links of a key; see package retry.
	Links Method = 110
	// Waive asks the node of a client not to retry a transaction; see package writes.
	Waive Method = 111
	// Watch asks the callee to ping a silent node. The caller does not wait for the answer. See package reach.
	Watch Method = 120
	// Abstains lists the partitions in which the caller has no vote. It does not wait for the answer. See package votes.
	Abstains Method = 61
	// Cleared asks of which partitions a member keeps nothing; see package clearance.
	Cleared Method = 121
	// Journaled asks which partitions have a journal; see package doubling.
	Journaled Method = 122
	// Opinions lists the nodes that the caller finds ill. It does not wait for the answer. See package health.
	Opinions Method = 123
	// Stranded lists the co-replicas that the caller has lost. It does not wait for the answer. See package stranded.
	Stranded Method = 124
	// Lag asks how far the data centres are behind; see package lag.
	Lag Method = 130
	// HandoffNearby is Handoff for all replicas in the data centre of the callee.
	HandoffNearby Method = 131
	// HandoffOffer is HandoffNearby with digests in place of the objects.
	HandoffOffer Method = 132
	// Readable asks up to when other data centres can read the callee's writes; see package lag.
	Readable Method = 133
	// Backups carries the steps of backups to repositories, and of checkpoints; see package node.
	Backups Method = 140
	// Hold and Unhold begin and end the hold of a flush; see package keyspace.
	Hold   Method = 150
	Unhold Method = 151
	// Snapshot takes a step of a snapshot, and ReadSnapshot reads a part of one; see package keyspace.
	Snapshot     Method = 152
	ReadSnapshot Method = 153
	// Reaches asks which nodes the callee can pass a call to, and Detour makes it do so; see detour.go.
	Reaches Method = 160
	Detour  Method = 161
	// Standing asks which reliable copies a member has, and whether it is about to stop; see package spare.
	Standing Method = 170
	// Clients carries a command on the callee's clients; see package server/command.
	Clients Method = 190
	// Settings is Users for the settings that all nodes share.
	Settings Method = 191
	// Configured asks whether the callee has configured a value; see Node.Configures.
	Configured Method = 192
	// Configuration asks for all that the callee has configured; see Node.PollConfigurations.
	Configuration Method = 193
	// Profile takes a step in a change of the profile; see package transition.
	Profile Method = 194
	// ClientPause brings or asks for the CLIENT PAUSE of the cluster; see package clientpause.
	ClientPause Method = 195
	// Erase makes the callee remove dead values from its files, and asks whether it has; see package erasure.
	Erase Method = 196
	// Greeting carries the first requests of a connection; see package greeting.
	Greeting Method = 230
	// Spans asks how far apart the keys of recent transactions lie; see package span.
	Spans Method = 220
	// Sideline finds and disconnects the member that blocks a full cache; see package sideline.
	Sideline Method = 210
)

// endsWithVerdict reports whether a call is given up as soon as its node is lost; see package liveness. A client waits for
// each of these, and none does harm if it runs later.
func (m Method) endsWithVerdict() bool {
	switch m {
	case Scan, Count, Query, Links, Terms, Log, Scripts, Clients, ClientPause, Reaches, Hot, HintsOf, Report, Spans, Vitals,
		Hold, Unhold, Snapshot, ReadSnapshot, Users, Functions, Prefixes, Settings:
		return true
	}
	return false
}

// holdsUpWrites reports whether the writes of clients wait for a call.
func (m Method) holdsUpWrites() bool { return m == Lead || m == Terms || m == Snapshot }

// requestNeeds returns the position for which a call waits; see package flush. Most calls may rest on anything that the
// caller has stored. Those of reads do not, and neither do those that tell of a node whose disk may hang. A
// candidate flushes its own promise while the voters flush theirs.
func (m Method) requestNeeds() flush.Position {
	switch m {
	case Scan, ReadSnapshot, Count, Flush, Lead, Terms:
		return flush.None
	}
	return m.answerNeeds()
}

// answerNeeds is requestNeeds for the answer. These calls tell of nothing in the log, except a Query,
// whose handler waits for its key.
func (m Method) answerNeeds() flush.Position {
	switch m {
	case Query, Links, Waive, Hold, Unhold, Snapshot, Scripts,
		Election, Log, Opinions, Watch, Owed, Stranded, Pressure, Parting, Reaches, Greet, Ring,
		Hot, Vitals, Clients, ClientPause, Report, Spans, Configured, Configuration, Erase:
		return flush.None
	}
	return flush.All
}
