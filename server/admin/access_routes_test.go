package admin

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvstore/server/console"
)

// login says when a route asks for a login.
type login int

const (
	never         login = iota
	withProtected       // if admin.protect_metrics is set
	withUsers           // once the cluster has users
	withPassword        // also if it has only a password
)

// routeRules has a row for each route, as docs/operate/security.md describes it.
var routeRules = map[string]struct {
	login login
	need  Right
}{
	"GET /healthz": {login: never},
	"GET /readyz":  {login: never},
	"GET /stopz":   {login: never},
	"GET /metrics": {withProtected, SeeStatus},

	"GET /{$}":                   {withUsers, SeeStatus},
	"GET /console/{file}":        {withUsers, SeeStatus},
	"GET /console/guides/{file}": {withUsers, SeeStatus},
	"GET /login":                 {withPassword, SeeStatus},
	"GET /v1/overview":           {withUsers, SeeStatus},
	"GET /v1/overview/plan":      {withUsers, SeeStatus},

	"GET /v1/nodes":   {withUsers, SeeStatus},
	"POST /v1/nodes":  {withPassword, Operate},
	"GET /v1/ring":    {withUsers, SeeStatus},
	"GET /v1/hot":     {withUsers, SeeKeys},
	"GET /v1/repair":  {withUsers, SeeStatus},
	"POST /v1/repair": {withPassword, Operate},

	"GET /v1/cluster":               {withUsers, SeeStatus},
	"POST /v1/cluster/plan":         {withUsers, SeeStatus},
	"POST /v1/cluster/commit":       {withPassword, Operate},
	"POST /v1/cluster/abort":        {withPassword, Operate},
	"POST /v1/cluster/finalize":     {withPassword, Operate},
	"POST /v1/cluster/profile":      {withPassword, Operate},
	"POST /v1/cluster/profile/plan": {withPassword, Operate},
	"POST /v1/cluster/double":       {withPassword, Operate},
	"POST /v1/cluster/pause":        {withPassword, Operate},
	"POST /v1/cluster/resume":       {withPassword, Operate},
	"POST /v1/cluster/recover":      {withPassword, Operate},

	"POST /v1/cluster/allow-stop": {withPassword, Operate},

	"GET /v1/backup":               {withUsers, SeeStatus},
	"POST /v1/backup":              {withPassword, Operate},
	"POST /v1/backup/archive":      {withPassword, Operate},
	"POST /v1/backup/repository":   {withPassword, Operate},
	"POST /v1/backup/drop-flushed": {withPassword, Operate},

	"GET /debug/pprof/":        {withPassword, Operate},
	"GET /debug/pprof/cmdline": {withPassword, Operate},
	"GET /debug/pprof/profile": {withPassword, Operate},
	"GET /debug/pprof/symbol":  {withPassword, Operate},
	"GET /debug/pprof/trace":   {withPassword, Operate},
}

// rankedUsers is a cluster whose users have the password p, and all rights up to their own.
type rankedUsers struct {
	rights         map[string]Right
	protectMetrics bool
}

func (rankedUsers) Exist() bool            { return true }
func (rankedUsers) HasPassword() bool      { return true }
func (u rankedUsers) ProtectMetrics() bool { return u.protectMetrics }
func (u rankedUsers) Admit(name, password, _ string, need Right) (bool, error) {
	switch has, exists := u.rights[name]; {
	case !exists || password != "p":
		return false, ErrLogin
	case has < need:
		return false, errors.New("no permission")
	default:
		return has >= SeeKeys, nil
	}
}

type emptyConsole struct{}

func (emptyConsole) Overview(context.Context, uint64) console.Overview { return console.Overview{} }
func (emptyConsole) Try(context.Context, Change) (Trial, error)        { return Trial{}, nil }

// withAllRoutes returns options with every part that brings routes.
func withAllRoutes(t *testing.T, users Users) Options {
	o := Options{
		Listen: "127.0.0.1:0", Users: users,
		Source: &waiting{}, Repairer: &fake{}, Backer: &fake{}, Operator: &fakeOperator{}, Console: emptyConsole{},
		Hot:         func(context.Context, int) Hot { return Hot{} },
		Archiver:    func(context.Context, bool, func() io.Writer) (Backup, error) { return Backup{}, nil },
		Uploader:    func(context.Context, UploadRequest, func(Upload)) (Upload, error) { return Upload{}, nil },
		DropFlushed: func(context.Context) (int, error) { return 0, nil },
		AllowStop:   func(context.Context) StopAllowed { return StopAllowed{} },
		MayStop:     func(context.Context) error { return nil },
		AnyMayStop:  func(context.Context) error { return nil },
	}
	for field, value := range reflect.ValueOf(o).Fields() {
		if kind := value.Kind(); (kind == reflect.Interface || kind == reflect.Func) && value.IsNil() {
			t.Fatalf("set Options.%s here, or its routes are not tested", field.Name)
		}
	}
	return o
}

// patterns is a router that only lists its routes.
type patterns []string

func (p *patterns) HandleFunc(pattern string, _ func(http.ResponseWriter, *http.Request)) {
	*p = append(*p, pattern)
}

func TestEveryRouteHasARule(t *testing.T) {
	var served patterns
	addRoutes(&served, withAllRoutes(t, onePassword{}))
	for _, pattern := range served {
		if _, ok := routeRules[pattern]; !ok {
			t.Errorf("add %q to routeRules, with the login that it needs", pattern)
		}
	}
	for pattern := range routeRules {
		if !slices.Contains(served, pattern) {
			t.Errorf("routeRules has %q, which is no route", pattern)
		}
	}
}

func TestLoginOfEveryRoute(t *testing.T) {
	ranks := map[string]Right{"watcher": SeeStatus, "reader": SeeKeys, "operator": Operate}
	ended, cancel := context.WithCancel(t.Context())
	cancel() // so that profiles end at once
	for _, cluster := range []struct {
		name   string
		users  Users
		logins map[string]Right
		asksAt login // routes with this rule or a stricter one ask
	}{
		{"a password", onePassword{}, map[string]Right{"default": Operate}, withPassword},
		{"users", rankedUsers{ranks, false}, ranks, withUsers},
		{"protected metrics", rankedUsers{ranks, true}, ranks, withProtected},
	} {
		s, err := New(withAllRoutes(t, cluster.users))
		if err != nil {
			t.Fatal(err)
		}
		for _, pattern := range slices.Sorted(maps.Keys(routeRules)) {
			method, path, _ := strings.Cut(strings.NewReplacer("{$}", "", "{file}", "a").Replace(pattern), " ")
			rule := routeRules[pattern]
			expect := func(name, password string, refusal int, refused bool) {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ended, method, path, strings.NewReader("{}"))
				if name != "" {
					r.SetBasicAuth(name, password)
				}
				s.http.Handler.ServeHTTP(w, r)
				if served := w.Code != http.StatusUnauthorized && w.Code != http.StatusForbidden; served == refused || refused && w.Code != refusal {
					t.Errorf("with %s, %s as %q with password %q: status %d; want it refused: %v", cluster.name, pattern, name, password, w.Code, refused)
				}
			}
			asks := rule.login >= cluster.asksAt
			expect("", "", http.StatusUnauthorized, asks)
			for name, has := range cluster.logins {
				expect(name, "wrong", http.StatusUnauthorized, asks)
				expect(name, "p", http.StatusForbidden, asks && has < rule.need)
			}
		}
		if err := s.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

type protectedPassword struct{ onePassword }

func (protectedPassword) ProtectMetrics() bool { return true }

func TestMetricsAreProtectedByAPasswordAlone(t *testing.T) {
	w := httptest.NewRecorder()
	authenticate(protectedPassword{}, http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, metricsPath, nil))
	if w.Code != http.StatusUnauthorized {
		t.Errorf("status %d", w.Code)
	}
}
