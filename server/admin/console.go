package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"kvstore/server/console"
)

// Console provides the data of the console.
type Console interface {
	// Overview describes the cluster; see console.Monitor.
	Overview(ctx context.Context, knownEpoch uint64) console.Overview
	// Try returns the effect of a change without making it.
	Try(ctx context.Context, c Change) (Trial, error)
}

// Trial is the response of GET /v1/overview/plan.
type Trial struct {
	Plan
	Summary []string `json:"summary"`           // the sentences of kvstore cluster plan
	Command string   `json:"command,omitempty"` // makes the change; absent if nothing would change
}

const overviewPath = "/v1/overview"

// consoleRoutes registers the page and its data.
func consoleRoutes(mux router, c Console) {
	console.HandlePage(mux)
	mux.HandleFunc("GET "+loginPath, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "./") // relative, because a proxy may serve the console below a path
		w.WriteHeader(http.StatusSeeOther)
	})
	mux.HandleFunc("GET "+overviewPath, func(w http.ResponseWriter, r *http.Request) {
		known, _ := strconv.ParseUint(r.URL.Query().Get("epoch"), 10, 64) // 0 asks for everything
		o := c.Overview(r.Context(), known)
		if withholds(w, r) {
			o.Hot, o.Slow, o.Withheld = o.Hot[:0], o.Slow[:0], true
			o.Anonymous = viewerOf(r) == anonymous
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(o) // not indented, because pages poll it; an error means that the client is gone
	})
	planning := make(chan struct{}, 1) // a plan of a large ring is expensive, and every reader may ask for one
	mux.HandleFunc("GET "+overviewPath+"/plan", func(w http.ResponseWriter, r *http.Request) {
		var change Change
		if err := json.Unmarshal([]byte(r.URL.Query().Get("change")), &change); err != nil {
			reply(w, http.StatusBadRequest, problem{"read the parameter change: " + err.Error()})
			return
		}
		select {
		case planning <- struct{}{}:
			defer func() { <-planning }()
		default:
			reply(w, http.StatusTooManyRequests, problem{"the node is computing another plan; try again"})
			return
		}
		trial, err := c.Try(r.Context(), change)
		if err != nil {
			reply(w, http.StatusConflict, problem{err.Error()})
			return
		}
		reply(w, http.StatusOK, trial)
	})
}

// private tells browsers not to store responses, and not to let pages of other sites load them.
func private(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		next.ServeHTTP(w, r)
	})
}

// Overview sends GET /v1/overview.
func (c *Client) Overview(ctx context.Context, knownEpoch uint64) (console.Overview, error) {
	var o console.Overview
	return o, c.get(ctx, overviewPath+"?epoch="+strconv.FormatUint(knownEpoch, 10), &o)
}
