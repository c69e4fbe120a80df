package moving

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/resp/client"
	"kvstore/tests/process"
)

// application writes all types to three databases, at whichever of its servers answers. It remembers the receipts
// that were acknowledged, so that their loss shows even if both sides agree.
type application struct {
	t          *testing.T
	fields     bool // may expire
	disconnect func()
	commands   atomic.Int64 // that have succeeded
	goal       atomic.Int64 // up to this number of commands it writes at full speed, and then a round a second

	mu       sync.Mutex
	receipts []string
}

// brief begins the names of the keys that are gone within a second after their last write.
const brief = "brief:"

func newApplication(t *testing.T, fields bool) *application {
	a := &application{t: t, fields: fields, disconnect: func() {}}
	t.Cleanup(func() { a.disconnect() })
	return a
}

func (a *application) connect(hosts ...string) {
	ctx, cancel := context.WithCancel(a.t.Context())
	var workers sync.WaitGroup
	for w := range sized(2, 4) {
		workers.Go(func() {
			for at := w; ctx.Err() == nil; at++ {
				if c, err := client.Dial(ctx, client.Address{Host: hosts[at%len(hosts)]}); err == nil {
					for a.round(c) {
						for waits := 0; waits < 100 && !a.rushes() && ctx.Err() == nil; waits++ {
							time.Sleep(10 * time.Millisecond)
						}
					}
					c.Close()
				}
			}
		})
	}
	a.disconnect = func() {
		cancel()
		workers.Wait()
	}
}

// round reports whether the connection is still good.
func (a *application) round(c *client.Conn) bool {
	key := func(name string) string { return fmt.Sprint(name, rand.IntN(8)) }
	receipt, session, jobs, n := fmt.Sprint(rand.Uint64()), key(brief+"session"), key("jobs"), fmt.Sprint(rand.IntN(50))
	commands := [][]string{
		{"SELECT", "0"}, {"SADD", key("receipts"), receipt}, {"INCR", key("count")}, {"ZINCRBY", key("board"), "0.1", n},
		{"RPUSH", jobs, receipt}, {"BLMOVE", jobs, key("running"), "LEFT", "RIGHT", "0.01"}, {"LPOP", key("running")},
		{"EVAL", consume, "1", key("log"), n}, {"SETBIT", key("bits"), n + "00", "1"}, {"PFADD", key("visitors"), receipt},
		{"MULTI"}, {"HINCRBY", session, n, "1"}, {"PEXPIRE", session, "1000"}, {"EXEC"},
		{"SET", key("token"), receipt, "PXAT", fmt.Sprint(far + rand.IntN(1000))}, {"DEL", key("token")},
		{"SELECT", "3"}, {"HSET", key("count"), n, receipt}, {"RENAME", key("count"), key("jobs")},
		{"SELECT", "7"}, {"SET", receipt, n},
	}
	if a.fields {
		commands = append(commands, []string{"HSETEX", key(brief + "devices"), "PX", "500", "FIELDS", "1", n, receipt},
			[]string{"HSETEX", key("devices"), "PXAT", fmt.Sprint(far), "FIELDS", "1", n, receipt})
	}
	if a.rushes() && rand.IntN(500) == 0 {
		commands = append(commands, []string{"FLUSHDB"})
	}
	for _, command := range commands {
		r, err := c.Do(command...)
		if r.Kind == '-' {
			continue
		}
		if err != nil {
			return false
		}
		if a.commands.Add(1); command[0] == "SADD" {
			a.mu.Lock()
			a.receipts = append(a.receipts, receipt)
			a.mu.Unlock()
		}
	}
	return true
}

// rush begins a burst of writes. Its size is fixed, so that a tool catches up on a machine of any speed.
func (a *application) rush() {
	a.goal.Store(a.commands.Load() + int64(sized(600, 5000)))
	a.await(a.commands.Load() + 100)
}

func (a *application) rushes() bool { return a.commands.Load() < a.goal.Load() }

// during runs fn within a burst.
func (a *application) during(fn func()) {
	a.rush()
	fn()
	a.await(a.goal.Load())
}

func (a *application) await(commands int64) {
	process.Await(a.t, func() bool { return a.commands.Load() >= commands }, func() string { return "the application does not get on" })
}

// awaitExpiry waits until the brief keys are gone, so that both sides can be compared at leisure.
func (a *application) awaitExpiry(servers ...conn) {
	for _, c := range servers {
		for _, db := range []int{7, 0} {
			c.do("SELECT", db)
			process.Await(a.t, func() bool {
				return !slices.ContainsFunc(c.do("KEYS", brief+"*").Items, func(name client.Reply) bool { return len(c.do("HGETALL", string(name.Text)).Items) > 0 })
			}, func() string { return "keys do not expire" })
		}
	}
}

func (a *application) expectReceipts(c conn) {
	kept := map[string]bool{}
	for i := range 8 {
		for _, member := range c.do("SMEMBERS", fmt.Sprint("receipts", i)).Items {
			kept[string(member.Text)] = true
		}
	}
	lost := slices.DeleteFunc(slices.Clone(a.receipts), func(receipt string) bool { return kept[receipt] })
	if len(lost) > 0 {
		a.t.Errorf("%d receipts are lost: %.100s", len(lost), strings.Join(lost, " "))
	}
	a.t.Logf("Redis has %d of %d acknowledged receipts", len(a.receipts)-len(lost), len(a.receipts))
}
