package admin

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"kvstore/server/console"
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
	// Exist reports whether the cluster has users. Each request needs one then.
	Exist() bool
	// HasPassword reports whether clients need a login. Then so does everything that reveals data or changes the cluster.
	HasPassword() bool
	// ProtectMetrics reports whether /metrics needs a login too, if clients need one.
	ProtectMetrics() bool
	// Admit checks the credentials of a client at an address. It returns ErrLogin, or another error if
	// the user lacks the right. seesKeys reports whether the user has SeeKeys.
	Admit(name, password, addr string, need Right) (seesKeys bool, err error)
}

const (
	metricsPath = "/metrics"
	// loginPath makes a browser ask for the password, and leads to the console.
	loginPath = "/login"

	challengeHeader = "WWW-Authenticate"
	challenge       = `Basic realm="kvstore", charset="UTF-8"`
)

func isHealth(path string) bool { return path == "/healthz" || path == "/readyz" || path == "/stopz" }

func isProbe(path string) bool { return path == metricsPath || isHealth(path) }

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

func rightFor(r *http.Request) Right {
	switch path := r.URL.Path; {
	case path == "/v1/cluster/plan":
		return SeeStatus
	case !isRead(r), strings.HasPrefix(path, "/debug/"):
		return Operate
	case path == "/v1/hot":
		return SeeKeys
	}
	return SeeStatus
}

// viewer is the sender of a request. A request's context holds it under its zero value.
type viewer uint8

const (
	seesAll   viewer = iota
	anonymous        // has not given the password of a cluster without users
	lacksKeys        // a user without SeeKeys
)

func viewerOf(r *http.Request) viewer {
	v, _ := r.Context().Value(seesAll).(viewer)
	return v
}

// withholds reports whether a response must omit the names of keys and clients. It then tells an
// anonymous client that a login would show them.
func withholds(w http.ResponseWriter, r *http.Request) bool {
	if viewerOf(r) == anonymous {
		w.Header().Set(challengeHeader, challenge)
	}
	return viewerOf(r) != seesAll
}

// needsPassword reports whether a request needs a login in a cluster that has a password, but no users.
func needsPassword(r *http.Request) bool {
	return rightFor(r) == Operate || r.URL.Path == loginPath || r.URL.Path == metricsPath
}

// isFromPage reports whether a script of the console has sent a request.
func isFromPage(r *http.Request) bool { return r.Header.Get("X-Requested-With") != "" }

// isVisit reports whether a browser will show the response as a page.
func isVisit(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

// refuse answers with an error, in the form that the sender of the request can show.
func refuse(w http.ResponseWriter, r *http.Request, status int, why string) {
	if isVisit(r) {
		console.WriteRefusal(w, status, why)
	} else {
		reply(w, status, problem{why})
	}
}

// askForLogin refuses a request, and makes a browser open its dialog. A script's request gets no dialog, because its
// timeout would close it. The console goes to loginPath instead.
func askForLogin(w http.ResponseWriter, r *http.Request, why string) {
	if !isFromPage(r) {
		w.Header().Set(challengeHeader, challenge)
	}
	if !isVisit(r) {
		why += "; set KVSTORE_USER and KVSTORE_PASSWORD for the kvstore command"
	}
	refuse(w, r, http.StatusUnauthorized, why)
}

// authenticate returns a handler that finds the viewer by HTTP basic authentication.
func authenticate(users Users, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		required, path := users.Exist(), r.URL.Path
		isPublic := isHealth(path) || path == metricsPath && !users.ProtectMetrics()
		if isPublic || !required && !users.HasPassword() {
			next.ServeHTTP(w, r)
			return
		}
		seesKeys, err := false, ErrLogin
		if name, password, given := r.BasicAuth(); given {
			seesKeys, err = users.Admit(name, password, r.RemoteAddr, rightFor(r))
		}
		serve := func(v viewer) { next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), seesAll, v))) }
		switch {
		case errors.Is(err, ErrLogin) && !required && needsPassword(r):
			askForLogin(w, r, "the node has a password, and this needs it")
		case errors.Is(err, ErrLogin) && !required:
			serve(anonymous)
		case errors.Is(err, ErrLogin):
			askForLogin(w, r, "the cluster has users, so this needs a valid name and password")
		case err != nil && path == loginPath: // the browser would go on sending this user
			askForLogin(w, r, err.Error())
		case err != nil:
			refuse(w, r, http.StatusForbidden, err.Error())
		case seesKeys:
			serve(seesAll)
		default:
			serve(lacksKeys)
		}
	})
}
