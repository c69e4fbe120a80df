package admin

import (
	"context"
	"errors"
	"net/http"
	"strings"
)

// Right is what a request needs.
type Right uint8

// The rights.
const (
	SeeStatus Right = iota // the console, states, plans and metrics
	SeeKeys                // the names of keys and clients
	Operate                // changes, backups and profiles
)

// ErrLogin says that a name or a password is wrong.
var ErrLogin = errors.New("wrong user or password")

// Users decides who may use the server.
type Users interface {
	// Required reports whether a request needs a user. probe is true for metrics and health checks.
	Required(probe bool) bool
	// Admit checks the credentials of a client at an address. It returns ErrLogin, or another error if
	// the user lacks the right. seesKeys reports whether the user has SeeKeys.
	Admit(name, password, addr string, need Right) (seesKeys bool, err error)
}

// keysWithheld marks the context of a request whose user lacks SeeKeys.
type keysWithheld struct{}

func isProbe(path string) bool { return path == "/metrics" || path == "/healthz" || path == "/readyz" }

func rightFor(r *http.Request) Right {
	switch path := r.URL.Path; {
	case path == "/v1/cluster/plan":
		return SeeStatus
	case r.Method != http.MethodGet && r.Method != http.MethodHead, strings.HasPrefix(path, "/debug/"):
		return Operate
	case path == "/v1/hot":
		return SeeKeys
	}
	return SeeStatus
}

// authenticate returns a handler that asks for a user by HTTP basic authentication.
func authenticate(users Users, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !users.Required(isProbe(r.URL.Path)) {
			next.ServeHTTP(w, r)
			return
		}
		seesKeys, err := false, ErrLogin
		if name, password, given := r.BasicAuth(); given {
			seesKeys, err = users.Admit(name, password, r.RemoteAddr, rightFor(r))
		}
		switch {
		case errors.Is(err, ErrLogin):
			w.Header().Set("WWW-Authenticate", `Basic realm="kvstore", charset="UTF-8"`)
			reply(w, http.StatusUnauthorized, problem{"the cluster has users, so this needs a valid name and password; " +
				"set KVSTORE_USER and KVSTORE_PASSWORD for the kvstore command, or reload the page in a browser"})
		case err != nil:
			reply(w, http.StatusForbidden, problem{err.Error()})
		case seesKeys:
			next.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), keysWithheld{}, true)))
		}
	})
}
