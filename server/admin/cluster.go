package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// Operator changes the members of the cluster and the placement of partitions. Its errors are one
// line with the reason and the remedy.
type Operator interface {
	// Cluster returns the members and the transfers between them.
	Cluster(ctx context.Context) (Cluster, error)
	// Plan returns the effect of a change without making it.
	Plan(ctx context.Context, c Change) (Plan, error)
	// Commit makes the change.
	Commit(ctx context.Context, c Change) (Changed, error)
	// Abort cancels the planned transfers that are not switched yet.
	Abort(ctx context.Context) (Changed, error)
	// Pause stops the start of new transfers, or resumes it.
	Pause(ctx context.Context, paused bool) (Changed, error)
	// Recover reduces the cluster to the members that the node can reach.
	Recover(ctx context.Context) (Changed, error)
	// Finalize ends an upgrade: the cluster writes new formats, and cannot go back.
	Finalize(ctx context.Context) (Changed, error)
	// PlanProfile returns the effect of MoveToRedis.
	PlanProfile(ctx context.Context) (ProfilePlan, error)
	// MoveToRedis gives the cluster the profile redis. A move that takes long goes on after the call.
	MoveToRedis(ctx context.Context) (Changed, error)
	// Double doubles the partitions, of which the cluster must have so many.
	Double(ctx context.Context, partitions int) (Changed, error)
}

// ProfilePlan is the effect of a move to the profile redis, and the response of POST /v1/cluster/profile/plan.
type ProfilePlan struct {
	From    string   `json:"from"`
	Changes bool     `json:"changes"` // false if the cluster has the profile already
	Notes   []string `json:"notes"`
}

// Doubling is the body of POST /v1/cluster/double.
type Doubling struct {
	// Partitions is their present number, so that a repeated request doubles them only once.
	Partitions int `json:"partitions"`
}

// Change is the body of POST /v1/cluster/plan and commit. Nodes are given by name or ID. An empty
// Change commits the joining members.
type Change struct {
	// Epoch is Plan.Epoch of the plan that the operator has seen. The change is refused if the ring
	// has changed since. Zero means the current ring.
	Epoch        uint64        `json:"epoch,omitempty"`
	Commit       bool          `json:"commit,omitempty"` // give joining members their share
	Decommission []string      `json:"decommission,omitempty"`
	Remove       []string      `json:"remove,omitempty"` // these nodes are dead and will not return
	Lose         bool          `json:"lose,omitempty"`   // allow removals that may lose data without another copy
	Replace      []Replacement `json:"replace,omitempty"`
	Weight       []NodeWeight  `json:"weight,omitempty"`
	Replication  *Replication  `json:"replication,omitempty"`
	// Prefer names the preferred primaries in order. An empty list divides primaries by weight again. The word
	// "local" gives each data centre its own primaries, unless a node has that name.
	Prefer []string `json:"prefer,omitzero"`
}

// Replication is the number of replicas of each partition: either N in all, or a number for each
// data centre in PerDC and none elsewhere.
type Replication struct {
	N     int            `json:"n,omitempty"`
	PerDC map[string]int `json:"per_dc,omitempty"`
}

// Replacement replaces one node by another.
type Replacement struct {
	Old string `json:"old"`
	New string `json:"new"`
}

// NodeWeight sets the weight of a node.
type NodeWeight struct {
	Node   string  `json:"node"`
	Weight float64 `json:"weight"`
}

// Plan is the effect of a change, and the response of POST /v1/cluster/plan.
type Plan struct {
	Epoch      uint64      `json:"epoch"` // of the ring that the plan is based on; for Change.Epoch
	Changes    bool        `json:"changes"`
	Before     string      `json:"replication_before"` // configured replicas: "3" or "east=3,west=3"
	After      string      `json:"replication_after"`
	Partitions int         `json:"partitions"` // of the ring once the change is made
	Nodes      []PlanShare `json:"nodes"`
	Transfers  int         `json:"transfers"`
	Moves      int         `json:"moves"`       // transfers that copy a replica to a node
	LeastMove  int         `json:"least_moves"` // minimum number of moves for these shares
	Keys       int64       `json:"keys"`        // to be copied
	Bytes      int64       `json:"bytes"`
	Rate       int64       `json:"rate"`     // transfer.rate of the slowest node in bytes per second
	Measured   bool        `json:"measured"` // Rate is measured, because the node is copying already
	Parallel   int         `json:"parallel"` // its transfer.moves
	Seconds    float64     `json:"seconds"`  // estimate from the fields above
	Unsized    int         `json:"unsized"`  // number of Moves whose size no holder reported
	Paused     bool        `json:"paused"`   // no transfer starts until the cluster is resumed
	Notes      []string    `json:"notes"`
}

// PlanShare is the effect of a plan on one node.
type PlanShare struct {
	ID          string  `json:"id"`
	Name        string  `json:"name"`
	DC          string  `json:"dc"`
	Rack        string  `json:"rack"`
	State       string  `json:"state"` // once the change is made
	Weight      float64 `json:"weight"`
	Before      int     `json:"before"` // number of partitions
	After       int     `json:"after"`
	BeforeShare float64 `json:"before_share"` // fraction of all replicas, from 0 to 1
	AfterShare  float64 `json:"after_share"`
	InBytes     int64   `json:"in_bytes"`
	InKeys      int64   `json:"in_keys"`
	OutBytes    int64   `json:"out_bytes"`
	OutKeys     int64   `json:"out_keys"`
}

// Changed is the response to requests that change the ring.
type Changed struct {
	Epoch     uint64 `json:"epoch"`
	Changed   bool   `json:"changed"` // false if the ring was in the requested state already
	Transfers int    `json:"transfers"`
	Paused    bool   `json:"paused"`
	Note      string `json:"note,omitempty"`    // work that remains, although the change is committed
	Pending   bool   `json:"pending,omitempty"` // the change has begun, and the cluster completes it by itself
}

// Cluster is the response of GET /v1/cluster.
type Cluster struct {
	ClusterID      string          `json:"cluster_id"`
	Self           string          `json:"self"`
	Generation     uint64          `json:"generation"`
	Epoch          uint64          `json:"epoch"`
	Planned        uint64          `json:"planned"` // epoch of the last plan
	Partitions     int             `json:"partitions"`
	Replicas       int             `json:"replicas"`         // configured replicas of each partition
	PerDC          map[string]int  `json:"per_dc,omitempty"` // configured replicas by data centre, if configured so
	Paused         bool            `json:"paused"`
	Waiting        int             `json:"waiting"` // number of transfers in this step, as the next two
	Copying        int             `json:"copying"`
	Switched       int             `json:"switched"`
	Members        []ClusterMember `json:"members"`
	Upgrade        string          `json:"upgrade,omitempty"`         // as in NodeList
	FewPartitions  string          `json:"few_partitions,omitempty"`  // as in NodeList
	Preferred      []string        `json:"preferred,omitempty"`       // names of the preferred primaries, in order
	LocalPrimaries bool            `json:"local_primaries,omitempty"` // each data centre has its own
}

// ClusterMember is a member with the progress of its transfers.
type ClusterMember struct {
	ID         string      `json:"id"`
	Name       string      `json:"name"`
	DC         string      `json:"dc"`
	Rack       string      `json:"rack"`
	Weight     float64     `json:"weight"`
	FullWeight float64     `json:"full_weight,omitempty"` // weight if the disk had enough free space
	DiskFree   int64       `json:"disk_free,omitempty"`   // bytes; absent if the member did not answer
	DiskStored int64       `json:"disk_stored,omitempty"` // bytes stored on that disk
	State      string      `json:"state"`                 // active, leaving, joining or removed
	Alive      string      `json:"alive"`                 // alive, suspect or dead, as seen by the answering node
	Partitions int         `json:"partitions"`
	To         int         `json:"to"`              // unfinished transfers to the member
	From       int         `json:"from"`            // unfinished transfers from the member
	Moves      *NodeMoving `json:"moves,omitempty"` // absent if there are none, or if the member did not answer
}

// NodeMoving is the progress of the transfers that a node drives.
type NodeMoving struct {
	Planned     int     `json:"planned"` // since the last plan, or since the node started
	Done        int     `json:"done"`
	Moving      int     `json:"moving"`
	Copied      int     `json:"copied"` // of Moving: only the last steps remain
	Keys        int64   `json:"keys"`   // of the transfers that are still copying, as the next three
	AllKeys     int64   `json:"all_keys"`
	Bytes       int64   `json:"bytes"`
	AllBytes    int64   `json:"all_bytes"`
	Rate        float64 `json:"rate"`         // bytes per second
	SecondsLeft float64 `json:"seconds_left"` // 0 if unknown
	Dropping    int     `json:"dropping"`     // partitions that have moved away and are not deleted yet
	Reason      string  `json:"reason,omitempty"`
}

// changeTimeout limits the time of a change, which involves all members.
const changeTimeout = 20 * time.Second

// clusterRoutes registers /v1/cluster.
func clusterRoutes(mux router, o Operator) {
	answer := func(w http.ResponseWriter, body any, err error) {
		if err != nil {
			reply(w, http.StatusConflict, problem{err.Error()})
			return
		}
		reply(w, http.StatusOK, body)
	}
	handle := func(pattern string, f func(ctx context.Context, w http.ResponseWriter, r *http.Request)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
			defer cancel()
			f(ctx, w, r)
		})
	}
	handle("GET /v1/cluster", func(ctx context.Context, w http.ResponseWriter, _ *http.Request) {
		c, err := o.Cluster(ctx)
		answer(w, c, err)
	})
	handle("POST /v1/cluster/plan", func(ctx context.Context, w http.ResponseWriter, r *http.Request) {
		if c, ok := readChange(w, r); ok {
			p, err := o.Plan(ctx, c)
			answer(w, p, err)
		}
	})
	handle("POST /v1/cluster/commit", func(ctx context.Context, w http.ResponseWriter, r *http.Request) {
		if c, ok := readChange(w, r); ok {
			changed, err := o.Commit(ctx, c)
			answer(w, changed, err)
		}
	})
	handle("POST /v1/cluster/abort", func(ctx context.Context, w http.ResponseWriter, _ *http.Request) {
		changed, err := o.Abort(ctx)
		answer(w, changed, err)
	})
	handle("POST /v1/cluster/finalize", func(ctx context.Context, w http.ResponseWriter, _ *http.Request) {
		changed, err := o.Finalize(ctx)
		answer(w, changed, err)
	})
	handle("POST /v1/cluster/profile/plan", func(ctx context.Context, w http.ResponseWriter, _ *http.Request) {
		plan, err := o.PlanProfile(ctx)
		answer(w, plan, err)
	})
	handle("POST /v1/cluster/profile", func(ctx context.Context, w http.ResponseWriter, _ *http.Request) {
		changed, err := o.MoveToRedis(ctx)
		answer(w, changed, err)
	})
	handle("POST /v1/cluster/double", func(ctx context.Context, w http.ResponseWriter, r *http.Request) {
		var body Doubling
		if !readBody(w, r, &body) {
			return
		}
		if body.Partitions < 1 {
			reply(w, http.StatusBadRequest, problem{`want the present number of partitions, as in {"partitions": 256}`})
			return
		}
		changed, err := o.Double(ctx, body.Partitions)
		answer(w, changed, err)
	})
	for path, paused := range map[string]bool{"pause": true, "resume": false} {
		handle("POST /v1/cluster/"+path, func(ctx context.Context, w http.ResponseWriter, _ *http.Request) {
			changed, err := o.Pause(ctx, paused)
			answer(w, changed, err)
		})
	}
	handle("POST /v1/cluster/recover", func(ctx context.Context, w http.ResponseWriter, r *http.Request) {
		var body struct {
			Force bool `json:"force"`
		}
		if !readBody(w, r, &body) {
			return
		}
		if !body.Force {
			reply(w, http.StatusBadRequest, problem{NoForce})
			return
		}
		changed, err := o.Recover(ctx)
		answer(w, changed, err)
	})
}

// NoForce is the error of a recovery without confirmation.
const NoForce = "recover reduces the cluster to the members that this node can reach, and removes all others with the data that only they have; if they will not return, confirm with --force"

func readChange(w http.ResponseWriter, r *http.Request) (c Change, ok bool) {
	ok = readBody(w, r, &c)
	return c, ok
}

// readBody decodes the body of a request. It rejects unknown fields.
func readBody(w http.ResponseWriter, r *http.Request, into any) bool {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		reply(w, http.StatusBadRequest, problem{"read the request: " + err.Error() + `; want {} or the fields that package admin documents`})
		return false
	}
	return true
}

// forChange returns a client with a timeout long enough for a change.
func (c *Client) forChange() *Client {
	p := *c
	p.http.Timeout = changeTimeout + clientTimeout
	return &p
}

// Cluster sends GET /v1/cluster.
func (c *Client) Cluster(ctx context.Context) (Cluster, error) {
	var out Cluster
	return out, c.get(ctx, "/v1/cluster", &out)
}

// Plan sends POST /v1/cluster/plan.
func (c *Client) Plan(ctx context.Context, change Change) (Plan, error) {
	var out Plan
	return out, c.forChange().post(ctx, "/v1/cluster/plan", change, &out)
}

// Commit sends POST /v1/cluster/commit.
func (c *Client) Commit(ctx context.Context, change Change) (Changed, error) {
	var out Changed
	return out, c.forChange().post(ctx, "/v1/cluster/commit", change, &out)
}

// PlanProfile sends POST /v1/cluster/profile/plan.
func (c *Client) PlanProfile(ctx context.Context) (ProfilePlan, error) {
	var out ProfilePlan
	return out, c.forChange().post(ctx, "/v1/cluster/profile/plan", struct{}{}, &out)
}

// Double sends POST /v1/cluster/double.
func (c *Client) Double(ctx context.Context, partitions int) (Changed, error) {
	var out Changed
	return out, c.forChange().post(ctx, "/v1/cluster/double", Doubling{partitions}, &out)
}

// ChangeCluster sends POST /v1/cluster/WHAT. WHAT is abort, pause, resume, finalize, profile or
// recover, which it confirms.
func (c *Client) ChangeCluster(ctx context.Context, what string) (Changed, error) {
	body := map[string]bool{}
	if what == "recover" {
		body["force"] = true
	}
	var out Changed
	return out, c.forChange().post(ctx, "/v1/cluster/"+what, body, &out)
}
