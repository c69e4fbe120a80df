package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"time"
)

// Repairer compares replicas on request.
type Repairer interface {
	// Repair starts to compare one partition, or all if partition is negative. It returns
	// began=false if a repair is running already. With forget, replicas continue without data that
	// is damaged on all of them.
	Repair(partition int, forget bool) (began bool, err error)
	// LastRepair returns the state of the running repair or the last one, and of filling.
	LastRepair() Repair
}

// Repair is the response of GET and POST /v1/repair.
type Repair struct {
	Running    bool          `json:"running"`
	Known      bool          `json:"known"`      // there was a repair since the node started
	Partitions int           `json:"partitions"` // to be compared
	Done       int           `json:"done"`       // compared so far
	Incomplete int           `json:"incomplete"` // number of Done that are not equal on all replicas
	Keys       int64         `json:"keys"`
	Differing  int64         `json:"differing"`
	MovedBytes int64         `json:"moved_bytes"`
	Began      time.Time     `json:"began,omitzero"`
	Seconds    float64       `json:"seconds"` // duration so far, or in all
	Errors     []string      `json:"errors,omitempty"`
	Filling    int64         `json:"filling"`          // partitions of this node that other nodes are filling
	Refill     *FillProgress `json:"refill,omitempty"` // progress of filling
}

// RepairRequest is the body of POST /v1/repair.
type RepairRequest struct {
	Partition *int `json:"partition,omitempty"` // absent: all
	Forget    bool `json:"forget_lost,omitempty"`
}

// repairRoutes registers /v1/repair.
func repairRoutes(mux router, r Repairer) {
	quoted := regexp.MustCompile(`"(\\.|[^"\\])*"`) // errors quote the names of keys
	last := func(w http.ResponseWriter, request *http.Request) {
		repair := r.LastRepair()
		if slices.ContainsFunc(repair.Errors, quoted.MatchString) && withholds(w, request) {
			repair.Errors = slices.Clone(repair.Errors)
			for i, text := range repair.Errors {
				repair.Errors[i] = quoted.ReplaceAllString(text, "(withheld)")
			}
		}
		reply(w, http.StatusOK, repair)
	}
	mux.HandleFunc("GET /v1/repair", last)
	mux.HandleFunc("POST /v1/repair", func(w http.ResponseWriter, request *http.Request) {
		var body RepairRequest
		if err := json.NewDecoder(http.MaxBytesReader(w, request.Body, maxBodyBytes)).Decode(&body); err != nil {
			reply(w, http.StatusBadRequest, problem{`read the request: ` + err.Error() + `; want {} or {"partition": 5}`})
			return
		}
		partition := -1
		if body.Partition != nil {
			partition = max(*body.Partition, 0)
		}
		began, err := r.Repair(partition, body.Forget)
		switch {
		case err != nil:
			reply(w, http.StatusConflict, problem{err.Error()})
		case !began:
			reply(w, http.StatusConflict, problem{"a repair is already running; GET /v1/repair shows its progress"})
		default:
			last(w, request)
		}
	})
}

// StartRepair sends POST /v1/repair. A negative partition means all partitions.
func (c *Client) StartRepair(ctx context.Context, partition int, forget bool) (Repair, error) {
	request := RepairRequest{Forget: forget}
	if partition >= 0 {
		request.Partition = &partition
	}
	var r Repair
	return r, c.post(ctx, "/v1/repair", request, &r)
}

// Repair sends GET /v1/repair.
func (c *Client) Repair(ctx context.Context) (Repair, error) {
	var r Repair
	return r, c.get(ctx, "/v1/repair", &r)
}
