package sim

import (
	"io"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/storage"
)

// Config decides everything about a run.
type Config struct {
	Pipelines          // clients that pipeline
	Apart              // data centres with primaries of their own
	Growth             // the profile redis
	AllTypes      bool // pipeliners draw the commands on their own keys from typePatterns
	Seed          uint64
	Profile       string // shown in reports
	Machines      int
	Members       int // machines that form the ring at first, if membership changes; 0: all machines, for good
	Racks         int // number of racks; 0: one for each machine
	Centres       int // number of data centres; 0: one
	N             int
	PerCentre     int  // replicas in each data centre, if there are several
	MinReplicas   int  // lowest replication factor, if it changes during the run; 0: it does not change
	AwaitCommit   bool // a node that joins later waits for a commit
	Partitions    int
	Storage       storage.Options
	Keys          []KeySpec
	Clients       int
	Ops           int           // total number of operations
	LongestValue  int           // of clients; 0: so short that tables have few heads
	BurstEvery    int           // one in this many bursts of a client has three operations; 0: ten
	ThinkTime     time.Duration // mean time between a client's operations
	MessageFaults MessageFaults
	Faults        []Fault          // drawn uniformly; repeat a fault to make it more likely
	Once          []Fault          // each strikes once
	FaultEvery    time.Duration    // mean time between faults while clients work; 0: no faults
	FaultFor      time.Duration    // mean length of a fault
	ReplyTimeout  time.Duration    // if set, pipeliners give up after this time
	FaultBetween  [2]time.Duration // if set, the lengths of faults are drawn uniformly between these
	BlindSockets  bool             // servers see a close only after the input before it, which must break an invariant
	Spared        int              // the first machines, which no fault of the plan chooses
	MaxDown       int              // machines that may be down at the same time
	ClockSteps    []ClockStep
	Skew          time.Duration   // bound on the clock skew of each machine
	Period        time.Duration   // within which the replicas of every partition are compared
	Delay         time.Duration   // minimum age of a tombstone before it is collected
	HintBytes     int64           // limit on the hints for each machine that is down; 0: the server's default
	GossipStretch int             // factor by which gossip is slower than a server's; 0: the server's speed
	RemoveAfter   time.Duration   // after which the nodes remove a dead member; 0: never
	Timeout       time.Duration   // of reads and writes; 0: the server's defaults
	Without       term.Rule       // a rule of strict keys that the nodes leave out
	Earlier       []int           // by machine, how many of its first processes speak only the earlier protocol
	Doublings     []time.Duration // when an operator begins to double the partitions
	Preferred     []int           // machines that are preferred as primaries, in order
	Cache         evict.Limit     // of each machine
	Plan          Plan
	Log           io.Writer // receives the logs of the nodes; nil: no logs
	// GatherFor is how long the writes of a hot key wait for each other; 0 for the rest of their turn.
	GatherFor time.Duration
	// MaxUnderWay is the server's option of that name. TableWrite is how long each write to a table takes.
	MaxUnderWay int
	TableWrite  time.Duration
	// FlushTime bounds the time of a flush of the log. Each machine has a speed of its own.
	FlushTime time.Duration
	// Registers is node.Testing.Registers.
	Registers bool
	LogTail   int64 // replog.Limits.Tail
	LogPiece  int   // replog.Limits.Piece
	Switch    Switch
	// StrictPrefixes is the setting of that name.
	StrictPrefixes []string
}

// KeySpec describes a key, the operations on it, and the guarantee that the checker verifies.
type KeySpec struct {
	Name     string
	Commands []string
	R, W     []op.Level
	Check    Check
	Mode     Modes
	Idle     bool // no client uses this key; see Shrink
}

// Modes selects the consistency mode in which clients use a key.
type Modes uint8

// With Strictly, every request counts only the replicas of the key. With Sloppily, requests may use
// fallbacks. With Mixed, some clients are strict and others sloppy.
const (
	Strictly Modes = iota
	Sloppily
	Mixed
)

// of returns the mode of one client.
func (m Modes) of(client int) op.Mode {
	if m == Sloppily || m == Mixed && client%2 == 0 {
		return op.Sloppy
	}
	return op.Strict
}
