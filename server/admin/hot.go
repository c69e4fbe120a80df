package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// Hot is the response of GET /v1/hot: the busiest keys and partitions of the cluster. Rates are
// estimates from a sample; those of keys are lower bounds.
type Hot struct {
	HalfLife   float64        `json:"half_life_seconds"` // time after which a request counts half
	Members    int            `json:"members"`
	Silent     int            `json:"silent"` // members that did not answer; their clients are missing
	Reads      float64        `json:"reads_a_second"`
	Writes     float64        `json:"writes_a_second"`
	Keys       []HotKey       `json:"keys"`               // busiest first
	Partitions []HotPartition `json:"partitions"`         // busiest first
	Withheld   bool           `json:"withheld,omitempty"` // Keys is empty because the request lacks the password
}

// HotKey is a busy key.
type HotKey struct {
	Key       string   `json:"key"`                // may be truncated; bytes that are not text are escaped as in Go
	Base64    string   `json:"base64,omitempty"`   // the same bytes, if some are escaped
	Bytes     int      `json:"bytes"`              // length of the whole key
	Beginning bool     `json:"beginning,omitzero"` // Key is only the beginning
	Database  int      `json:"database"`
	Reads     float64  `json:"reads_a_second"`
	Writes    float64  `json:"writes_a_second"`
	Share     float64  `json:"share"` // fraction of all requests, from 0 to 1
	Slot      int      `json:"slot"`
	Partition int      `json:"partition"`
	Replicas  []string `json:"replicas"` // names, the soft primary first
}

// HotPartition is a partition with busy keys.
type HotPartition struct {
	Partition int      `json:"partition"`
	Reads     float64  `json:"reads_a_second"`
	Writes    float64  `json:"writes_a_second"`
	Share     float64  `json:"share"`
	Replicas  []string `json:"replicas"`
}

// DefaultTop and MaxTop are the default and the limit of the number of keys and partitions in Hot.
const (
	DefaultTop = 20
	MaxTop     = 1000
)

// hotRoute registers /v1/hot.
func hotRoute(mux router, hot func(ctx context.Context, top int) Hot) {
	mux.HandleFunc("GET /v1/hot", func(w http.ResponseWriter, r *http.Request) {
		top := DefaultTop
		if text := r.URL.Query().Get("top"); text != "" {
			n, err := strconv.Atoi(text)
			if err != nil || n < 1 || n > MaxTop {
				reply(w, http.StatusBadRequest, problem{fmt.Sprintf("top %q is not a number from 1 to %d", text, MaxTop)})
				return
			}
			top = n
		}
		ctx, cancel := context.WithTimeout(r.Context(), hotTimeout)
		defer cancel()
		h := hot(ctx, top)
		if withholds(w, r) {
			h.Keys, h.Withheld = []HotKey{}, true
		}
		reply(w, http.StatusOK, h)
	})
}

// hotTimeout limits the requests to the other members. It is shorter than the client's timeout.
const hotTimeout = clientTimeout - time.Second

// Hot sends GET /v1/hot.
func (c *Client) Hot(ctx context.Context, top int) (Hot, error) {
	var h Hot
	return h, c.get(ctx, "/v1/hot?top="+strconv.Itoa(top), &h)
}
