package admin

import (
	"time"

	"kvstore/server/console"
)

// NodeList is the response of GET and POST /v1/nodes.
type NodeList struct {
	Cluster       string               `json:"cluster"`
	ClusterID     string               `json:"cluster_id"`
	Self          string               `json:"self"`
	Process       int                  `json:"process"`
	Version       string               `json:"version"`
	Ready         bool                 `json:"ready"`
	Reason        string               `json:"reason,omitempty"`
	Clock         string               `json:"clock,omitempty"`           // why the node's clock is probably wrong
	Upgrade       string               `json:"upgrade,omitempty"`         // what an upgrade waits for; absent once it is final
	FewPartitions string               `json:"few_partitions,omitempty"`  // the advice to double the partitions, if a node has few
	Waiting       []string             `json:"waiting,omitempty"`         // for each member without data, how to give it some
	Profile       *Profile             `json:"profile,omitempty"`         // absent without a ring
	Seeds         []Seed               `json:"seeds,omitempty"`           // the other addresses of cluster.join
	Overrides     map[string]string    `json:"overrides,omitempty"`       // the settings that CONFIG SET has changed for all nodes
	Open          []string             `json:"open,omitempty"`            // what other machines may do unauthenticated
	Filling       int                  `json:"filling,omitempty"`         // number of partitions that other nodes are filling
	Refill        *FillProgress        `json:"refill,omitempty"`          // progress of filling; absent if there is none
	Counting      *Counting            `json:"counting,omitempty"`        // absent once the node has counted its keys
	Moves         *Moves               `json:"moves,omitempty"`           // progress of the node's transfers; absent if there are none
	Unsettled     int                  `json:"unsettled"`                 // partitions that others may have written without this node
	MissingVotes  string               `json:"missing_votes,omitempty"`   // why strict keys fail although enough replicas are up
	NoSpare       string               `json:"no_spare,omitempty"`        // why some member may not stop; only with ?spare
	BackedUp      time.Time            `json:"backed_up,omitzero"`        // the time of the last good backup
	HeldByBackups int64                `json:"held_by_backups,omitempty"` // bytes of the disk that links of backups and flushes keep
	Flushed       []Flushed            `json:"flushed,omitempty"`         // the data that the node keeps from before flushes
	Epoch         uint64               `json:"epoch"`
	Partitions    int                  `json:"partitions"`
	Nodes         []Node               `json:"nodes"`
	DataCentres   []console.DataCentre `json:"datacenters,omitempty"` // absent if there is only one
	NeedsBoth     string               `json:"needs_both,omitempty"`  // the warning that two data centres run at quorum
}

// Seed is an address of cluster.join, and its last answer.
type Seed struct {
	Addr     string `json:"address"`
	Answer   string `json:"answer"`
	IsMember bool   `json:"member"`
}

// Profile is cluster.profile of a node.
type Profile struct {
	Name     string            `json:"name"`
	Settings map[string]string `json:"settings"`       // the values in effect of those whose defaults depend on the profile
	Next     string            `json:"next,omitempty"` // what an operator may or must do about it
}

// Counting is the progress of a node that has to read slots to count its keys.
type Counting struct {
	Done  int `json:"done"`
	Slots int `json:"slots"`
}

// FillProgress is the progress of filling the node's partitions from other replicas.
type FillProgress struct {
	Partitions   int     `json:"partitions"` // started
	Done         int     `json:"done"`       // finished
	Percent      int     `json:"percent"`
	Keys         int64   `json:"keys"` // copied
	Bytes        int64   `json:"bytes"`
	BytesASecond float64 `json:"bytes_a_second"` // since the start
	Seconds      float64 `json:"seconds"`        // since the start
	SecondsLeft  float64 `json:"seconds_left"`   // estimate; 0 if unknown
}

// Node is a node as the answering node sees it.
type Node struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Address   string    `json:"address"`
	Gossip    string    `json:"gossip"`
	RPC       string    `json:"rpc"`
	DC        string    `json:"dc"`
	Rack      string    `json:"rack"`
	Weight    float64   `json:"weight"`
	State     string    `json:"state"`
	Member    bool      `json:"member"`
	Waits     bool      `json:"waits,omitempty"` // it is a member without data or a vote
	Connected bool      `json:"connected"`
	Heartbeat time.Time `json:"heartbeat,omitzero"`
	Epoch     uint64    `json:"epoch"`
	Replicas  int       `json:"replicas"`
	Primaries int       `json:"primaries"`
	// The hints that the answering node keeps for this node.
	Hints        int64  `json:"hints"`
	HintBytes    int64  `json:"hint_bytes"`
	HintsDropped uint64 `json:"hints_dropped"`
	Abstains     int    `json:"abstains,omitempty"` // partitions in which it may have lost writes, and has not compared yet
}

// Ring is the response of GET /v1/ring.
type Ring struct {
	ClusterID  string      `json:"cluster_id"`
	Epoch      uint64      `json:"epoch"`
	Slots      int         `json:"slots"`
	Members    []Node      `json:"members"`
	Partitions []Partition `json:"partitions"`
	Transfers  []Transfer  `json:"transfers,omitempty"`
	Moves      *Moves      `json:"moves,omitempty"`
}

// Transfer moves a replica from one node to another.
type Transfer struct {
	Partition int    `json:"partition"`
	From      string `json:"from,omitempty"` // a node ID; absent if the partition gets an additional replica
	To        string `json:"to,omitempty"`   // absent if the partition loses a replica
	Step      string `json:"step"`           // waiting, copying or switched
}

// Moves is the progress of the transfers that the answering node drives.
type Moves struct {
	Paused       bool    `json:"paused"`
	Waiting      int     `json:"waiting"`
	Moving       int     `json:"moving"`
	Keys         int64   `json:"keys"` // of the transfers in Moving
	AllKeys      int64   `json:"all_keys"`
	Bytes        int64   `json:"bytes"`
	AllBytes     int64   `json:"all_bytes"`
	BytesASecond float64 `json:"bytes_a_second"`
	SecondsLeft  float64 `json:"seconds_left"` // 0 if unknown
	Dropping     int     `json:"dropping"`     // partitions that have moved away and are not deleted yet
	Reason       string  `json:"reason,omitempty"`
}

// Partition is a partition of a Ring.
type Partition struct {
	Partition int      `json:"partition"`
	FirstSlot int      `json:"first_slot"`
	LastSlot  int      `json:"last_slot"`
	Replicas  []string `json:"replicas"`
}

// problem is the body of an error response.
type problem struct {
	Error string `json:"error"`
}
