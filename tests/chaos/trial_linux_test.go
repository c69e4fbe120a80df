package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

// role describes clients with the same task.
type role struct {
	name   string
	count  int
	levels []string // arguments of QUORUM SET
	work   func() func(*client)
	known  func() []endpoint // the nodes that they use; nil: all nodes
}

// trial is one test run: a cluster, its clients and their results.
type trial struct {
	t       *testing.T
	seed    uint64
	random  *rand.Rand // draws the faults
	w       *world
	roles   []role
	strict  *strictKeys
	clients []*client // in the order of roles
	loaded  *client   // the client that wrote the initial keys; nil: none
}

// newTrial prepares a run. If the run fails, its directory is kept.
func newTrial(t *testing.T, roles []role, takes time.Duration) *trial {
	t.Helper()
	chosen := *seed
	if chosen == 0 {
		chosen = rand.Uint64N(1_000_000) + 1
	}
	t.Logf("seed %d: go test ./tests/chaos -run '^%s$' -count=1 -v -for=%v -seed=%d", chosen, t.Name(), *duration, chosen)
	dir, err := os.MkdirTemp("", "kvstore-chaos-")
	if err != nil {
		t.Fatal(err)
	}
	w, err := newWorld(process.Binary(), dir)
	if err != nil {
		t.Fatal(err)
	}
	tr := &trial{t: t, seed: chosen, random: rand.New(rand.NewPCG(chosen, uint64(takes))), w: w, roles: roles, strict: newStrictKeys()}
	t.Cleanup(func() {
		if err := w.close(); err != nil {
			t.Error(err)
		}
		if t.Failed() || *keepFlag {
			tr.keepFiles()
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return tr
}

// startCluster starts the cluster.
func (tr *trial) startCluster(nodes int, settings ...string) {
	tr.t.Helper()
	ctx, cancel := context.WithTimeout(tr.t.Context(), lab.Patience)
	defer cancel()
	if err := tr.w.startNodes(ctx, nodes, settings...); err != nil {
		tr.t.Fatal(err)
	}
}

// timeForRound reports whether there is time for another round. There is always time for the first.
func timeForRound(begun time.Time, rounds int, takes time.Duration) bool {
	return rounds == 0 || time.Since(begun)*time.Duration(rounds+1)/time.Duration(rounds) <= takes
}

// runClients runs the clients while happens runs, and until the cluster is whole again.
func (tr *trial) runClients(happens func()) {
	ctx, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, r := range tr.roles {
		serves := r.known
		if serves == nil {
			serves = tr.endpoints
		}
		for range r.count {
			c := newClient(len(tr.clients), tr.seed, serves, tr.w.start, r.levels...)
			c.strict, tr.clients = tr.strict, append(tr.clients, c)
			work := r.work()
			wg.Go(func() { c.run(ctx, work) })
		}
	}
	happens()
	heal, cancel := context.WithTimeout(context.Background(), healWithin)
	defer cancel()
	if err := tr.w.heal(heal); err != nil {
		tr.w.fail(err)
	}
	stop()
	wg.Wait()
}

// endpoints returns the doors of all current nodes.
func (tr *trial) endpoints() []endpoint { return endpointsOf(tr.w.currentNodes()) }

// verify reads all keys and checks the histories.
func (tr *trial) verify() {
	tr.t.Helper()
	if err := tr.check(); err != nil {
		tr.t.Error(err)
	}
	for _, err := range tr.w.failures {
		tr.t.Error(err)
	}
}

func (tr *trial) check() error {
	t, nodes := tr.t, tr.w.currentNodes()
	var history []op
	for _, c := range tr.all() {
		history = append(history, c.history...)
	}
	keys := byKey(history)
	names := slices.Sorted(maps.Keys(keys))
	if err := awaitLevel(t, nodes, names); err != nil {
		return err
	}
	end, err := readAll(lab.Addresses(nodes), names, "all")
	if err != nil {
		return err
	}
	v := verify(keys, end)
	tr.strict.verify(&v)
	for _, n := range nodes {
		alone, err := readAll([]string{n.Client}, names, "one")
		if err != nil {
			return err
		}
		v.violations = append(v.violations, compareAnswers(n.Name, end, alone)...)
	}
	t.Logf("%d keys checked, %d violations, %d undecided", len(keys), len(v.violations), v.undecided)
	const shown = 10
	for _, text := range v.violations[:min(shown, len(v.violations))] {
		t.Errorf("VIOLATION: %s", text)
	}
	return nil
}

// all returns the clients, including the one that wrote the initial keys.
func (tr *trial) all() []*client {
	if tr.loaded == nil {
		return tr.clients
	}
	return append(slices.Clip(tr.clients), tr.loaded)
}

// awaitLevel waits until all nodes, each asked alone, return the same value for every key. Only the
// comparison of replicas can achieve this, because reads with R=ONE repair nothing.
func awaitLevel(t *testing.T, nodes []*lab.Node, keys []string) error {
	begun, differed := time.Now(), -1
	for {
		differing, err := differingKeys(lab.Addresses(nodes), keys)
		if err != nil {
			return err
		}
		if differed < 0 {
			differed = len(differing)
		}
		if len(differing) == 0 {
			t.Logf("replicas differed in %d keys when no hint was left, and in none after %.1f s", differed, time.Since(begun).Seconds())
			return nil
		}
		if time.Since(begun) > healWithin {
			return fmt.Errorf("replicas still differ in %d keys after %v, such as %q", len(differing), healWithin, differing[:min(5, len(differing))])
		}
		keys = differing // equal keys remain equal
		time.Sleep(10 * lab.Pause)
	}
}

// report logs the statistics of the clients.
func (tr *trial) report() {
	t := tr.t
	t.Helper()
	t.Logf("after the last fault the nodes saw each other in %.1f s, and no hint was left after %.1f s", tr.w.whole.Seconds(), tr.w.level.Seconds())
	if r := &tr.strict.resource; r.accepted > 0 {
		t.Logf("the resource accepted %d writes of lock holders, and refused %d whose lock had expired", r.accepted, r.refused)
	}
	next := 0
	for _, r := range tr.roles {
		var count [outcomes]int
		errors := map[string]int{}
		var gap, gapAt time.Duration
		var took []time.Duration
		for _, c := range tr.clients[next : next+r.count] {
			for _, o := range slices.Concat(c.history, c.requests) {
				if count[o.outcome]++; o.outcome == acknowledged {
					took = append(took, o.end-o.call)
				}
				if text := o.err; text != "" {
					errors[brief(text)]++
				}
			}
			if c.gap > gap {
				gap, gapAt = c.gap, c.gapAt
			}
		}
		next += r.count
		t.Logf("%-17s %6d operations: %d acknowledged, %d unknown, %d refused; half within %.1f ms; longest gap of a client %.2f s, at %.1f s; %v",
			r.name, count[acknowledged]+count[unknown]+count[refused], count[acknowledged], count[unknown], count[refused],
			1e3*median(took).Seconds(), gap.Seconds(), gapAt.Seconds(), errors)
	}
}

func median(of []time.Duration) time.Duration {
	if len(of) == 0 {
		return 0
	}
	slices.Sort(of)
	return of[len(of)/2]
}

// brief returns the class of an error, or more of the text if the class says little.
func brief(text string) string {
	words := strings.Fields(text)
	switch {
	case strings.Contains(text, "i/o timeout"):
		return "no reply"
	case words[0] == "ERR":
		return strings.Join(words[:min(len(words), 3)], " ")
	}
	return words[0]
}

// keepFiles writes the files that explain a failure.
func (tr *trial) keepFiles() {
	var all []*op
	for _, c := range tr.all() {
		for i := range c.history {
			all = append(all, &c.history[i])
		}
	}
	slices.SortFunc(all, func(a, b *op) int { return int(a.call - b.call) })
	w := tr.w
	w.mu.Lock()
	story := strings.Join(w.events, "\n") + "\n"
	w.mu.Unlock()
	for name, text := range map[string]string{"history": formatOps(all, len(all)), "story": story} {
		if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600); err != nil {
			tr.t.Error(err)
		}
	}
	tr.t.Logf("history, story, the nodes' logs and data are in %s\n%s", w.dir, story)
}
