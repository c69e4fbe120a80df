package liveness

import "time"

// Pings and connections; see package ping.
const (
	// PingEvery is how long a request waits before its node is pinged. Several pings are answered before a silence means
	// anything.
	PingEvery = 100 * time.Millisecond
	// QuickEvery is the least time between two pings. It is no divisor or multiple of 100 ms, the period in which Linux
	// throttles a process. Otherwise all pings could come while such a process runs.
	QuickEvery = 110 * time.Millisecond
	// IdleStep is the time between the pings of an idle connection, for each of at least ten members. It is far from
	// a whole second, so that those pings cannot keep missing stalls of that period.
	IdleStep = 130 * time.Millisecond
	// CloseAfter is the silence that ends a connection. Gossip needs as long to find a dead node.
	CloseAfter = 2 * time.Second
	// StarvedFactor multiplies the timeouts of connections at a starved node of a large cluster. That node may be the
	// cause of the silence itself, and a new connection would be more work.
	StarvedFactor = 8
)

// The silence of a peer, and the leases that end before its verdict; see quorum.Lease.
const (
	// QuietAfter is longer than a garbage collection, a slow flush, or the repeat of a lost packet.
	QuietAfter = 250 * time.Millisecond
	// LostAfter allows for a healthy process on a busy machine, which may not run for half a second.
	LostAfter = 3 * QuietAfter
	// LongLostAfter applies between loaded nodes. A process with a twenty-fifth of a processor stands still for most of a second.
	LongLostAfter = 1650 * time.Millisecond
	// LapseAfter and LongLapseAfter are the gaps after which a node has to assume that it was found lost. The margin
	// covers the request's wait before the first ping, and the way of that ping.
	LapseAfter, LongLapseAfter = LostAfter - margin, LongLostAfter - margin
	margin                     = PingEvery + PingEvery/2
	// SupportFor is how long an answer with long support counts. A node that hears of load is patient for twice as long.
	SupportFor = 5 * time.Second
	// PauseAfter is the gap in its own heartbeats after which a process has paused. Its clients may have given up
	// meanwhile.
	PauseAfter = 400 * time.Millisecond
)

// The time of a request; see package deadline.
const (
	// Limit is how long a request waits for nodes that are heard. It ends one that a running node never answers.
	Limit = 30 * time.Second
	// LastChance is the time left at which a request stops waiting for a verdict. A fallback can still answer.
	LastChance = 2 * PingEvery
	// LongWait is more than anything waits at an idle node. The end of such work is a sign of progress, and a node whose
	// timers are so late is loaded.
	LongWait = 50 * time.Millisecond
	// Allowance is how long requests wait after a sign of progress. It bridges a flush of the memtable.
	Allowance = time.Second
)

// A node's reports on itself; see package load.
const (
	// StrainedAfter is how late a timer of a strained node fires. A limit of the processor alone causes less.
	StrainedAfter = 200 * time.Millisecond
	// StrainedFor is how long the node then says so.
	StrainedFor = 2 * time.Second
	// StarvedFor is how long it stays starved. That bridges the gaps between late timers.
	StarvedFor = 30 * time.Second
	// SlowWrite is how long a slow disk takes for something that requests wait for.
	SlowWrite = 250 * time.Millisecond
	// SlowFlush is the same for a flush that none waits for. A disk that takes longer falls behind.
	SlowFlush = 2 * time.Second
)

// The verdict "degraded"; see package health.
const (
	// LeastLate and LateFactor make an answer late: it takes longer than the first, and so many times as long as is
	// usual at other nodes.
	LeastLate, LateFactor = 10 * time.Millisecond, 5
	// SlowAnswers late ones among the last Window make a node slow. They take more than a second.
	SlowAnswers, Window = 12, 16
	// StallAfter is the part of a late answer that counts as one stall. It is the least time after which TCP sends again.
	StallAfter = 200 * time.Millisecond
	// UnsteadyStalls within StallsWithin make a node unsteady. One silence has fewer, and a lost connection at least
	// half of them. So one restart or pause is never enough.
	UnsteadyStalls, StallsWithin = 4, 20 * time.Second
	// QuickFor is how long pings follow a late answer, QuickEvery apart.
	QuickFor = 3 * time.Second
	// FreshFor is how long evidence shows that a node is ill now.
	FreshFor = 3 * time.Second
	// LeastHold is how long an opinion lasts after its last evidence. Each relapse doubles that, up to MostHold.
	LeastHold, MostHold = 10 * time.Second, 5 * time.Minute
	// RelapseWithin is how long after the end of an opinion a new one is a relapse.
	RelapseWithin = time.Minute
	// OpinionEvery is how often a judge repeats its opinions. They count for OpinionFor, which outlasts a bad link.
	OpinionEvery, OpinionFor = 2 * time.Second, 10 * time.Second
)

// Nodes without a connection; see packages gossip and reach.
const (
	// LossUnknown is how long a node whose connection is lost may be unknown. A node that was killed refuses the next
	// dial within milliseconds. One that vanished with its machine answers nothing, and writes need a fallback for it.
	LossUnknown = 100 * time.Millisecond
	// IntroduceUnknown is the same for a node that has connected. It runs, and its introduction may need several
	// attempts while the ring changes.
	IntroduceUnknown = 500 * time.Millisecond
	// StartUnknown is the same after a start, a pause or a time without connections. To take a living node for away
	// costs data then, because all connections are missing together. A dial ends sooner.
	StartUnknown = 5 * time.Second
	// DeadAfter is how long a peer may be disconnected before it is dead without a report of gossip. Gossip takes less
	// than half of that, so it matters only when gossip reaches no node either.
	DeadAfter = 5 * time.Second
	// LeastFlapHold is how long a peer stays suspect after the second loss of its connection. Each further loss doubles
	// that, up to MostFlapHold. StableAfter is the time after which the losses of a connected peer are forgotten.
	LeastFlapHold, MostFlapHold, StableAfter = 250 * time.Millisecond, 4 * time.Second, time.Minute
	// OwedEvery is how often a node repeats whom it owes hints. Its list counts for OwedFor, so a few may get lost.
	OwedEvery, OwedFor = 250 * time.Millisecond, time.Second
)

// Each of these differences must not be negative, or the package does not compile.
const (
	_ = uint64(QuietAfter - PingEvery - QuickEvery)      // a ping has had its time before a peer is quiet
	_ = uint64(margin - PingEvery)                       // a receiver refuses a request before its sender gives it up
	_ = uint64(LapseAfter - PauseAfter)                  // each gap that ends leads is noticed before the next write
	_ = uint64(CloseAfter - LongLostAfter - QuietAfter)  // a connection outlasts the lease of each request to a heard peer
	_ = uint64(SupportFor - LongLostAfter - 10*IdleStep) // idle pings renew long support while it still covers a lease
	_ = uint64(Allowance - 2*PingEvery)                  // a wait that gets on is looked at again before it ends
	_ = uint64(Limit - 2*LongLostAfter)                  // a request outlasts a verdict and its retry
	_ = uint64(SlowAnswers*QuickEvery - LostAfter)       // one silence without a verdict makes no node slow
	_ = uint64(QuickFor - Window*QuickEvery)             // one late answer starts enough pings for an opinion
	_ = uint64(LeastHold - LongLostAfter)                // support is withdrawn once for each verdict
	_ = uint64(OpinionFor - 4*OpinionEvery)              // an opinion outlasts a few lost messages
	_ = uint64(OwedFor - 4*OwedEvery)                    // so does a list of debts
)
