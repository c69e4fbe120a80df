package admin

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

// rankedUsers is a cluster whose users have the password p, and all rights up to their own.
type rankedUsers map[string]Right

func (rankedUsers) Exist() bool          { return true }
func (rankedUsers) HasPassword() bool    { return true }
func (rankedUsers) ProtectMetrics() bool { return true }
func (u rankedUsers) Admit(name, password, _ string, need Right) (bool, error) {
	switch has, exists := u[name]; {
	case !exists || password != "p":
		return false, ErrLogin
	case has < need:
		return false, errors.New("no permission")
	default:
		return has >= SeeKeys, nil
	}
}

func TestWhichRightARequestNeeds(t *testing.T) {
	users := rankedUsers{"watcher": SeeStatus, "reader": SeeKeys, "operator": Operate}
	for _, c := range []struct {
		method, path string
		need         Right
	}{
		{"GET", "/v1/nodes", SeeStatus}, {"GET", "/metrics", SeeStatus}, {"POST", "/v1/cluster/plan", SeeStatus},
		{"GET", "/v1/hot", SeeKeys},
		{"POST", "/v1/nodes", Operate}, {"POST", "/v1/backup/archive", Operate}, {"GET", "/debug/pprof/heap", Operate},
	} {
		expect := func(name, password string, want int) {
			w, r, served := httptest.NewRecorder(), httptest.NewRequest(c.method, c.path, nil), false
			r.SetBasicAuth(name, password)
			authenticate(users, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true })).ServeHTTP(w, r)
			if w.Code != want || served != (want == http.StatusOK) {
				t.Errorf("%s %s as %s: status %d, want %d; served: %v", c.method, c.path, name, w.Code, want, served)
			}
		}
		expect("operator", "wrong", http.StatusUnauthorized)
		for name, has := range users {
			if has < c.need {
				expect(name, "p", http.StatusForbidden)
			} else {
				expect(name, "p", http.StatusOK)
			}
		}
	}
}
