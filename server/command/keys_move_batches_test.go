package command

import (
	"errors"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/storage/budget"
)

func TestCopyInBatches(t *testing.T) {
	for _, disturbance := range []string{"", "LSET from 0 x", "DEL from", "LPOP to", "DEL to", "SET to x", "failure"} {
		c, push, steps := newFakeClient(t), []string{"RPUSH", "from"}, 0
		for i := range batchElements + 10 {
			push = append(push, strconv.Itoa(i))
		}
		c.do(push...)
		ctx := &Ctx{Session: c.session, Env: c.env, Args: [][]byte{nil, []byte("from")}}
		fetched, _ := ctx.Do(t.Context(), newMover().fetch, 0, ctx.Args[1], []byte("move-fetch"))
		c.node.fail = func(*op.Request) error {
			if steps++; steps == 3 && disturbance == "failure" {
				return op.ErrNoQuorum
			} else if steps == 3 && disturbance != "" {
				c.do(strings.Fields(disturbance)...)
			}
			return nil
		}
		copied, err := putBatches(t.Context(), ctx, "copy_to", 0, []byte("to"), fetched, false)
		if copied != (disturbance == "") || copied != (err == nil) || errors.Is(err, op.ErrNoQuorum) {
			t.Errorf("with %q: copied %v, %v", disturbance, copied, err)
		}
		if copied && c.do("LRANGE", "to", "0", "-1") != c.do("LRANGE", "from", "0", "-1") {
			t.Error("the copy differs")
		}
	}
}

// Fields that expire between two batches, or are removed then, must neither shift the others nor count as a disturbance.
func TestCopyInBatchesWhileFieldsExpire(t *testing.T) {
	for _, event := range []string{"wait", "wait; drop"} {
		c, steps, m := newFakeClient(t), 0, newMover()
		lasting, brief := []string{"HSET", "k"}, []string{"HSETEX", "k", "PX", "5", "FIELDS", strconv.Itoa(batchElements)}
		for i := range batchElements {
			lasting, brief = append(lasting, strconv.Itoa(i), "v"), append(brief, "brief"+strconv.Itoa(i), "v")
		}
		c.do(lasting...)
		c.do(brief...)
		ctx := &Ctx{Session: c.session, Env: c.env, Args: [][]byte{nil, []byte("k")}}
		fetched, _ := ctx.Do(t.Context(), m.fetch, 0, ctx.Args[1], []byte("move-fetch"))
		c.node.fail = func(*op.Request) error {
			if steps++; steps == 3 {
				c.happen(t, event)
			}
			return nil
		}
		if copied, err := putBatches(t.Context(), ctx, "copy_to", 0, []byte("to"), fetched, false); !copied || c.do("HGETALL", "to") != c.do("HGETALL", "k") {
			t.Errorf("after %q: copied %v, %v; %s fields", event, copied, err, c.do("HLEN", "to"))
		}
		if dropped, _ := ctx.Do(t.Context(), m.drop, 0, ctx.Args[1], dropArgs("rename_from", fetched)...); string(dropped) != ":1\r\n" {
			t.Errorf("after %q: the removal of the source replies %q", event, dropped)
		}
	}
}

// A copy that lacks memory goes on in batches, but a small one never gives up its transaction.
func TestCopyBeyondTheBudget(t *testing.T) {
	c := newFakeClient(t)
	for _, name := range []string{"rename", "renamenx", "copy", "move", "msetnx"} {
		cmd, want := c.env.Table.Lookup([]byte(name)), name != "msetnx"
		if cmd.NeedsBatches(nil, budget.ErrShort) != want || cmd.NeedsBatches(AppendError(nil, budget.ErrTooLarge), nil) != want {
			t.Errorf("%s: want batches: %v", name, want)
		}
		if cmd.NeedsBatches(appendPartial(nil, budget.ErrShort), nil) {
			t.Errorf("%s runs again although it may have written", name)
		}
	}
	runtime.GC()
	used, _ := budget.Heap()
	room := used + 100<<20
	long := strings.Repeat("x", int(room/60))
	c.do("RPUSH", "large", long, long)
	c.do("RPUSH", "small", "a", "b")
	budget.Set(func() int64 { return room })
	defer budget.Set(nil)
	c.session.InBatches = true
	c.script(`
		RENAME large to => +OK
		LLEN to => :2
		RENAME small other => ` + oneLine(string(AppendError(nil, budget.ErrShort))))
}
