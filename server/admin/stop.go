package admin

import (
	"context"
	"net/http"
)

// StopAllowed is the result of POST /v1/cluster/allow-stop.
type StopAllowed struct {
	Seconds   int      `json:"seconds"`             // for which nodes stop without a wait
	Unreached []string `json:"unreached,omitempty"` // the members that have not confirmed it
}

func allowStopRoute(mux router, allow func(context.Context) StopAllowed) {
	mux.HandleFunc("POST /v1/cluster/allow-stop", func(w http.ResponseWriter, r *http.Request) {
		if readBody(w, r, new(struct{})) {
			reply(w, http.StatusOK, allow(r.Context()))
		}
	})
}

// AllowStop sends POST /v1/cluster/allow-stop.
func (c *Client) AllowStop(ctx context.Context) (allowed StopAllowed, err error) {
	err = c.forChange().post(ctx, "/v1/cluster/allow-stop", struct{}{}, &allowed)
	return allowed, err
}

// NodesWithSpare is Nodes with NodeList.NoSpare, for which the node asks all members.
func (c *Client) NodesWithSpare(ctx context.Context) (list NodeList, err error) {
	err = c.get(ctx, "/v1/nodes?spare", &list)
	return list, err
}
