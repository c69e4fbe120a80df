package admin

import (
	"context"
	"net/http"
	"time"
)

// Flushed is a checkpoint of the data before a flush.
type Flushed struct {
	Dir   string    `json:"dir"`
	At    time.Time `json:"at"`
	Until time.Time `json:"until"`
	Keys  int64     `json:"keys"` // that the flush has deleted at the node
}

// dropped is the response of POST /v1/backup/drop-flushed.
type dropped struct {
	Checkpoints int `json:"dropped"`
}

func dropRoute(mux router, drop func(context.Context) (int, error)) {
	mux.HandleFunc("POST /v1/backup/drop-flushed", func(w http.ResponseWriter, r *http.Request) {
		if !readBody(w, r, new(struct{})) {
			return
		}
		if n, err := drop(r.Context()); err != nil {
			reply(w, http.StatusConflict, problem{err.Error()})
		} else {
			reply(w, http.StatusOK, dropped{n})
		}
	})
}

// DropFlushed sends POST /v1/backup/drop-flushed, and returns the number of checkpoints.
func (c *Client) DropFlushed(ctx context.Context) (int, error) {
	var d dropped
	err := c.forChange().post(ctx, "/v1/backup/drop-flushed", struct{}{}, &d)
	return d.Checkpoints, err
}
