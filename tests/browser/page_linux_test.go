package browser

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"kvstore/server/admin"
	"kvstore/server/console"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var shots = flag.String("shots", "", "directory for screenshots")

func TestMain(m *testing.M) {
	if need.IsQuick() {
		os.Exit(m.Run())
	}
	inside, code, err := lab.Enter()
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "the tests of the console cannot run:", err)
		code = 1
	case inside:
		// An interface gets its IPv6 address a second or two after its start, and Chromium aborts requests
		// when addresses change. The setting belongs to this namespace; a kernel without IPv6 lacks it.
		_ = os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0)
		process.Main(m)
	}
	os.Exit(code)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start creates a network, and a browser in it.
func start(t *testing.T) (*lab.Net, *Page) {
	network, err := lab.New()
	must(t, err)
	t.Cleanup(network.Close)
	p := Start(t)
	p.Screen(1360, "dark")
	return network, p
}

// brokenHeadings is an expression for the headings of tables that are too narrow for one of their words.
const brokenHeadings = `[...document.querySelectorAll('main th')].filter((th) => th.scrollWidth > th.clientWidth ||
	[...th.textContent.matchAll(/\w+/g)].some((word) => {
		const range = new Range();
		range.setStart(th.firstChild, word.index);
		range.setEnd(th.firstChild, word.index + word[0].length);
		return range.getClientRects().length > 1;
	})).map((th) => th.textContent)`

// inspect checks that the page fits a phone, a tablet and a desk, and follows the colour scheme.
func inspect(t *testing.T, p *Page, scene string) {
	t.Helper()
	backgrounds := map[string]bool{}
	for _, width := range []int{375, 900, 1360} {
		for _, scheme := range []string{"light", "dark"} {
			p.Screen(width, scheme)
			backgrounds[p.Eval("getComputedStyle(document.body).backgroundColor")] = true
			if p.Eval(fmt.Sprint("document.documentElement.scrollWidth > ", width)) != "false" {
				t.Errorf("%s: the page is wider than %d pixels", scene, width)
			}
			if broken := p.Eval(brokenHeadings); broken != "" {
				t.Errorf("%s: at %d pixels, these headings lack room: %s", scene, width, broken)
			}
			if *shots != "" {
				p.Screenshot(filepath.Join(*shots, fmt.Sprintf("%s-%d-%s.png", scene, width, scheme)))
			}
		}
	}
	if len(backgrounds) != 2 {
		t.Errorf("%s: backgrounds %v, want a light and a dark one", scene, backgrounds)
	}
}

// tabTo presses Tab until an element that matches the selector has the focus.
func tabTo(t *testing.T, p *Page, selector string) {
	t.Helper()
	for range 200 {
		if p.Press("Tab"); p.Eval("document.activeElement.matches(`"+selector+"`)") == "true" {
			return
		}
	}
	t.Fatalf("Tab does not reach %s", selector)
}

// hundred is a node of a cluster of 100, in which kv-17 is dead and kv-42 never answers. kv-7 lacks data.
type hundred struct{}

func (hundred) View(table bool) console.View {
	v := console.View{Cluster: "large", Self: "kv-0", Summary: "100 nodes, 99 alive, 1 dead", Epoch: 7, Partitions: 1024, Replicas: "3", Quorums: console.Quorums{Tight: 31},
		Moves: []console.Move{{From: 3, To: 70, Count: 2}, {From: 55, To: 70, Count: 1}}}
	for i := range 100 {
		v.Members = append(v.Members, console.Member{ID: strconv.Itoa(i), Name: fmt.Sprint("kv-", i), Address: fmt.Sprintf("192.0.2.%d:6379", i+1),
			DC: []string{"east", "west", "north"}[i%3], Rack: fmt.Sprint("rack", i%4), Self: i == 0, State: "alive", Role: "active", Share: 0.03})
	}
	v.Members[17].State = "dead"
	for p := 0; table && p < v.Partitions; p++ {
		v.Table = append(v.Table, []int{p % 100, (p + 34) % 100, (p + 68) % 100})
	}
	return v
}

func (hundred) Sample() console.Sample { return console.Sample{} }

func (hundred) Keys() *int64 { return new(int64(3000)) }

func (hundred) Activity() ([]console.Work, []console.HotKey, []console.SlowCommand) {
	return nil, nil, nil
}

func (hundred) Ask(ctx context.Context, id string) ([]byte, error) {
	i, _ := strconv.Atoi(id)
	if i == 42 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	f := console.Figures{Version: "0.9.0", Errors: map[string]float64{}, Reads: float64(9000 + 100*i), SiblingReads: 5, Writes: 2000, Clients: 40 + i, DiskStored: 80 << 30, DiskFree: 400 << 30}
	if i != 7 {
		f.Keys = hundred{}.Keys()
	}
	if i == 8 {
		f.Errors[markup] = 4
	}
	if i%10 == 1 {
		f.Hints = map[string]int64{"17": 1200}
	}
	return json.Marshal(console.Vitals{Figures: f})
}

type withoutPlans struct{ *console.Monitor }

func (withoutPlans) Try(context.Context, admin.Change) (admin.Trial, error) {
	return admin.Trial{}, fmt.Errorf("there is no member %s", markup)
}

// viewer admits one user, who may not see keys.
type viewer struct{}

func (viewer) Exist() bool          { return true }
func (viewer) HasPassword() bool    { return true }
func (viewer) ProtectMetrics() bool { return true }

func (viewer) Admit(name, password, _ string, _ admin.Right) (seesKeys bool, err error) {
	if name != "viewer" || password != "p" {
		return false, admin.ErrLogin
	}
	return false, nil
}

func TestHundredNodes(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	_, p := start(t)
	monitor := console.Start(hundred{})
	defer monitor.Stop()
	server, err := admin.New(admin.Options{Listen: "127.0.0.1:0", Console: withoutPlans{monitor}, Users: viewer{}, Logger: zerolog.Nop()})
	must(t, err)
	defer server.Shutdown(context.Background())
	address := "http://" + server.Addr().String() + "/"
	p.Open("http://viewer:p@" + server.Addr().String())
	p.Await("#hot", "Only users who may run SLOWLOG GET")
	p.Await("#total-hints", "≥ 12,000")
	p.Await("#total-requests .caveat", "no figure from kv-17 and kv-42")
	p.Await("#total-errors", "4 "+markup)
	p.Await("#total-errors .caveat", "no figure from kv-17 and kv-42")
	p.Await("#total-stored .caveat", "no figure from kv-17 and kv-42")
	p.Await("#total-keys", "100,000")
	p.Await("#total-keys .caveat", "estimated: no figure from 3 nodes")
	p.Await("#total-living.warning", "31 partitions can lose no further node")
	p.Await("#total-requests", "with siblings")
	p.Await("#nodes [data-member='42']", "no answer")
	p.Await("#nodes tbody tr:first-child", "kv-17")
	if got := strings.Count(p.Text("#ring .node title"), "kv-"); got != 100 {
		t.Errorf("the ring has %d nodes", got)
	}
	inspect(t, p, "hundred")

	p.Press("/", "v", "-", "9", "9", "Tab", "ArrowDown")
	p.Await("#ring .hub", "kv-99")
	tabTo(t, p, "#change button")
	p.Press("Enter")
	p.Await("#plan", "there is no member "+markup)

	// A page of another site can read nothing, and cannot even load it without reading.
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "another site") }))
	defer other.Close()
	p.Open(other.URL)
	p.Await("body", "another site")
	for target, want := range map[string]string{other.URL: "loaded", address: "refused", address + "v1/overview": "refused"} {
		for _, mode := range []string{"cors", "no-cors"} {
			if got := p.Eval(fmt.Sprintf("fetch(%q, {mode: %q, credentials: 'include'}).then(() => 'loaded', () => 'refused')", target, mode)); got != want {
				t.Errorf("%s with %s from another site: %s", target, mode, got)
			}
		}
	}
}
