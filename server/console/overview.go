package console

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kvstore/storage/plural"
)

// The lengths of the lists in Vitals and in an Overview.
const (
	MaxHotKeys = 10
	MaxSlow    = 10
	maxEvents  = 100
	// maxOwnEvents is lower than maxEvents, because these events travel in each Vitals.
	maxOwnEvents = 12
)

// The states of a member.
const (
	alive   = "alive"
	suspect = "suspect"
	dead    = "dead"
)

// Overview is the state of the cluster, and the response of GET /v1/overview.
type Overview struct {
	View
	Now time.Time `json:"now"`
	// Outlook says during an outage whether data is at risk, and what to do first. It is empty at other times.
	Outlook  string        `json:"outlook,omitempty"`
	Problems []Problem     `json:"problems"` // the most severe first
	Work     []Work        `json:"work"`
	Hot      []HotKey      `json:"hot"`    // busiest first
	Slow     []SlowCommand `json:"slow"`   // see RankSlow
	Events   []Event       `json:"events"` // newest first
	// Withheld says that Hot and Slow are empty because the user may not see the names of keys.
	Withheld bool `json:"withheld,omitempty"`
	// Anonymous says that a login would show them.
	Anonymous bool `json:"anonymous,omitempty"`
}

// View is what one node knows of the cluster without asking.
type View struct {
	Cluster    string   `json:"cluster"`
	Self       string   `json:"self"`    // name of the node
	Summary    string   `json:"summary"` // such as "3 nodes, all alive"
	Epoch      uint64   `json:"epoch"`   // 0 while the node is in no ring
	Partitions int      `json:"partitions"`
	Replicas   string   `json:"replicas"` // "3" or "east=3,west=3"
	Paused     bool     `json:"paused"`   // no transfer starts
	Overdue    int      `json:"overdue"`  // members that wait for their automatic removal
	Members    []Member `json:"members"`
	Moves      []Move   `json:"moves"`
	// Profile is cluster.profile of the node.
	Profile string `json:"profile,omitempty"`
	// HasOneLeader says that the ring prefers one member as the primary of all its keys.
	HasOneLeader bool `json:"-"`
	// Leader is the name of the member that leads most partitions of such a ring. The Monitor sets it.
	Leader  string  `json:"leader,omitempty"`
	Quorums Quorums `json:"quorums"`
	// SloppyCopies is how many nodes acknowledge a write at the default level, or 0 if the default mode is strict.
	SloppyCopies int `json:"-"`
	// DataCentres is absent if there is only one.
	DataCentres []DataCentre `json:"datacenters,omitempty"`
	// Backups has lines of text, such as "last backup: 3h ago".
	Backups []string `json:"backups,omitempty"`
	// FewPartitions is the advice to double the partitions, if a member has few.
	FewPartitions string `json:"-"`
	// FewReplicas is the warning that partitions have fewer replicas than were asked for.
	FewReplicas string `json:"-"`
	// CrowdedRack is the advice to spread the replicas, if a rack holds a quorum needlessly.
	CrowdedRack string `json:"-"`
	// Table has the preference list of each partition, in the order of slots, as indexes of Members.
	Table [][]int `json:"table,omitempty"`
}

// Quorums says how many more failures the partitions bear, at the default levels of the node.
type Quorums struct {
	Lost       int  `json:"lost"`         // partitions whose reads or writes find too few nodes
	Tight      int  `json:"tight"`        // partitions that can lose no further node
	HangsOnOne bool `json:"hangs_on_one"` // the failure of one more node can take every quorum that is left
}

// findLeader returns the value of Leader. A cluster without any quorum has no leader.
func (v *View) findLeader() (name string) {
	if !v.HasOneLeader || v.Quorums.Lost == v.Partitions {
		return ""
	}
	most := 0
	for _, m := range v.Members {
		if m.Leads > most {
			name, most = m.Name, m.Leads
		}
	}
	return name
}

// DataCentre is a data centre as one node sees it.
type DataCentre struct {
	Name string `json:"name"`
	// Lag is the age in seconds of the oldest write that it may lack; null while that is not known.
	Lag *float64 `json:"lag_seconds"`
	// WaitsFor is the node whose writes set the lag; absent while the data centre does not hold all partitions.
	WaitsFor  string  `json:"waits_for,omitempty"`
	RoundTrip float64 `json:"round_trip_seconds"` // 0 without a connection
	Sent      uint64  `json:"sent_bytes"`         // by the node, since its start
	Queued    int64   `json:"queued_bytes"`
	HintBytes int64   `json:"hint_bytes"`
}

// Member is a node of the ring.
type Member struct {
	ID      string  `json:"id"`
	Name    string  `json:"name"`
	Illness string  `json:"illness,omitempty"` // the rest of a sentence that begins with its name
	Address string  `json:"address"`
	DC      string  `json:"dc"`
	Rack    string  `json:"rack"`
	Self    bool    `json:"self"`
	State   string  `json:"state"` // alive, suspect or dead
	Role    string  `json:"role"`  // active, joining, leaving or removed
	Share   float64 `json:"share"` // fraction of the partitions that it replicates
	Leads   int     `json:"leads"` // partitions whose writes go to it

	// Only an Overview has the following fields.
	Owed    int64    `json:"owed"`              // hints that other members store for it
	Figures *Figures `json:"figures,omitempty"` // absent if the member did not report them
}

// Move counts the unfinished transfers between two members, given as indexes of View.Members. An
// index is -1 if the number of replicas changes.
type Move struct {
	From  int `json:"from"`
	To    int `json:"to"`
	Count int `json:"count"`
}

// Figures are the measurements of one node.
type Figures struct {
	Version      string           `json:"version"`
	Console      string           `json:"console,omitempty"` // the address of the node's page
	Mode         string           `json:"mode,omitempty"`    // replication.mode
	Reads        float64          `json:"reads_a_second"`    // commands whose reply was no error, as Writes
	SiblingReads float64          `json:"sibling_reads_a_second,omitempty"`
	Writes       float64          `json:"writes_a_second"`
	Others       float64          `json:"others_a_second,omitempty"` // commands such as PING
	Clients      int              `json:"clients"`
	DiskStored   int64            `json:"disk_stored"`
	DiskFree     int64            `json:"disk_free"`
	Hints        map[string]int64 `json:"hints,omitempty"` // stored for other members, by their IDs
	Compared     uint64           `json:"compared"`        // keys since the start, as Repaired
	Repaired     uint64           `json:"repaired"`
	Moved        uint64           `json:"moved,omitempty"`   // keys that moves of partitions have copied since the start
	Lacking      int              `json:"lacking,omitempty"` // copies that do not count towards a quorum
	Unsettled    int              `json:"unsettled"`         // partitions that other nodes may have written without this one
	MemoryBudget int64            `json:"memory_budget,omitempty"`
	Memory       map[string]int64 `json:"memory,omitempty"`      // bytes by their use
	CacheLimit   int64            `json:"cache_limit,omitempty"` // cache.max_size
	CacheBytes   int64            `json:"cache_bytes,omitempty"`
	Evicted      int64            `json:"evicted,omitempty"` // keys since the start

	// Errors has the error replies by their codes.
	Errors       map[string]float64 `json:"errors_a_second,omitzero"`
	Failures     float64            `json:"failures_a_second,omitempty"` // the refusals and timeouts among Errors
	Hits         float64            `json:"hits_a_second,omitempty"`     // lookups of existing keys
	Misses       float64            `json:"misses_a_second,omitempty"`
	Keys         *int64             `json:"keys,omitempty"`          // of which the node has a replica; nil while it lacks data
	DiskReserved int64              `json:"disk_reserved,omitempty"` // beside DiskStored, for logs and for a full disk

	Settings map[string]string `json:"settings,omitempty"` // those that should be the same at all nodes
	Outdated []string          `json:"outdated,omitempty"` // a sentence for each file that differs from what is in force
	// Latency counts the commands of the last second, without refusals, by the time until their replies: element i has those of up to 2^i µs.
	Latency []int64 `json:"latency,omitempty"`
	// OldestRequest is the age of the oldest request without a reply. It shows a stall, in which Latency counts nothing.
	OldestRequest float64 `json:"oldest_request_seconds,omitempty"`
}

// Vitals is the report of a node to other nodes. It travels as JSON, so releases may add fields.
type Vitals struct {
	Figures
	Dead     []string      `json:"dead,omitempty"` // IDs of the members that are dead for the node
	Findings []Finding     `json:"findings,omitempty"`
	Work     []Work        `json:"work,omitempty"`
	Hot      []HotKey      `json:"hot,omitempty"`
	Slow     []SlowCommand `json:"slow,omitempty"`
	Events   []Event       `json:"events,omitempty"`
}

// Work is a background job of a node: a move, a fill or a repair.
type Work struct {
	Title  string  `json:"title"` // such as "n4 moves partitions"
	Detail string  `json:"detail"`
	Done   float64 `json:"done"` // from 0 to 1
	Guide  string  `json:"guide"`
}

// HotKey is a busy key. Its rates count requests as they arrive, whatever their replies.
type HotKey struct {
	Token    uint64  `json:"token,string"`
	Key      string  `json:"key"` // may be truncated; bytes that are not text are escaped
	Database int     `json:"database"`
	Reads    float64 `json:"reads_a_second"`
	Writes   float64 `json:"writes_a_second"`
	Leader   string  `json:"leader,omitempty"` // the name of the member that runs its writes
	// IsRefused says that the key is strict and lacks a majority, so that no write can succeed.
	IsRefused bool `json:"refused,omitempty"`
}

// SlowCommand is an entry of a node's slow log. It has no values, because the admin port may be open
// to people who must not read them.
type SlowCommand struct {
	At      time.Time `json:"at"`
	Node    string    `json:"node"`
	Seconds float64   `json:"seconds"`
	Ran     float64   `json:"run_seconds,omitempty"` // of Seconds; for the rest the command has waited
	Command string    `json:"command"`
	Key     string    `json:"key"`
	Client  string    `json:"client"` // its name, or its address
}

// RankSlow returns the MaxSlow entries that say most about the latest trouble. One command that runs long makes many
// others wait, so those of the last minute of the list come by their run times, in milliseconds. Otherwise the newest
// is first.
func RankSlow(all []SlowCommand) []SlowCommand {
	if len(all) == 0 {
		return []SlowCommand{} // the page needs an array, not null
	}
	recent := slices.MaxFunc(all, func(a, b SlowCommand) int { return a.At.Compare(b.At) }).At.Add(-time.Minute)
	weight := func(c SlowCommand) int {
		if c.At.Before(recent) {
			return 0
		}
		return int(1000 * c.Ran)
	}
	return top(all, MaxSlow, func(a, b SlowCommand) int { return cmp.Or(cmp.Compare(weight(b), weight(a)), b.At.Compare(a.At)) })
}

// add adds the vitals of one node.
func (o *Overview) add(v *Vitals) {
	o.Work = append(o.Work, v.Work...)
	o.Hot = append(o.Hot, v.Hot...)
	o.Slow = append(o.Slow, v.Slow...)
	o.Events = append(o.Events, v.Events...)
	for i := range o.Members {
		o.Members[i].Owed += v.Hints[o.Members[i].ID]
	}
}

// addComparison adds the comparison of replicas that follows each change of the members. It is one
// job, because all members take part.
func (o *Overview) addComparison() {
	left, all := 0, 0.0
	for _, m := range o.Members {
		if m.Figures != nil {
			left += m.Figures.Unsettled
			all += max(m.Share*float64(o.Partitions), float64(m.Figures.Unsettled))
		}
	}
	if left > 0 {
		o.Work = append(o.Work, Work{Title: "Comparison of replicas", Guide: GuideRepair, Done: 1 - float64(left)/all,
			Detail: plural.Of(left, "replica") + " not compared since a node came or went"})
	}
}

// rank sorts the lists and keeps their heads. The rates of a key add up over the nodes.
func (o *Overview) rank() {
	keys := map[uint64]HotKey{}
	for _, k := range o.Hot {
		k.Reads += keys[k.Token].Reads
		k.Writes += keys[k.Token].Writes
		keys[k.Token] = k
	}
	o.Hot = top(slices.Collect(maps.Values(keys)), MaxHotKeys, func(a, b HotKey) int {
		return cmp.Or(cmp.Compare(b.Reads+b.Writes, a.Reads+a.Writes), cmp.Compare(a.Token, b.Token))
	})
	o.Slow = RankSlow(o.Slow)
	slices.Reverse(o.Events) // events of one sample have the same time
	o.Events = top(o.Events, maxEvents, func(a, b Event) int { return b.At.Compare(a.At) })
	o.Work = top(o.Work, len(o.Work), func(a, b Work) int { return cmp.Compare(a.Title, b.Title) })
}

// top sorts list and returns its first n elements. The result is never nil, so it is a JSON array.
func top[T any](list []T, n int, order func(a, b T) int) []T {
	slices.SortStableFunc(list, order)
	return append([]T{}, list[:min(n, len(list))]...)
}
