package admin

import (
	"net/http/httptest"
	"strings"
	"testing"
)

// onePassword is a cluster without users, whose password is p.
type onePassword struct{}

func (onePassword) Exist() bool          { return false }
func (onePassword) HasPassword() bool    { return true }
func (onePassword) ProtectMetrics() bool { return false }
func (onePassword) Admit(_, password, _ string, _ Right) (bool, error) {
	if password != "p" {
		return false, ErrLogin
	}
	return true, nil
}

// waiting is a node without a cluster, whose last repair has failed.
type waiting struct{ fake }

func (*waiting) Nodes() NodeList { return NodeList{} }
func (*waiting) LastRepair() Repair {
	return Repair{Errors: []string{`object of key "a\"card" in database 0: damaged`}}
}

func TestWhatNeedsThePassword(t *testing.T) {
	node := &waiting{}
	handler := authenticate(onePassword{}, routes(Options{Source: node, Repairer: node}))
	for _, password := range []string{"", "p"} {
		ask := func(method, path string) string {
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(`{"nodes": [{"gossip": "a:1"}]}`))
			r.SetBasicAuth("default", password)
			handler.ServeHTTP(w, r)
			return w.Body.String()
		}
		if got := ask("GET", "/v1/repair"); strings.Contains(got, "card") != (password != "") || !strings.Contains(got, "damaged") {
			t.Errorf("with password %q: %s", password, got)
		}
		if got := ask("POST", "/v1/nodes"); (len(node.merged) > 0) != (password != "") {
			t.Errorf("with password %q: %s", password, got)
		}
	}
}
