package command

import (
	"context"

	"kvstore/cluster/op"
)

// mSetNX implements MSETNX in two passes. The first checks that no key exists. The second sets each
// key, unless it exists by now. Both are one transaction, unless they are too large for one. Then
// another client may create a key between the passes: the reply is 0, and the keys before it are set.
type mSetNX struct {
	exists *op.Op // declared as a write, so that it runs on the key's soft primary
	set    *op.Op
}

func newMSetNX() *mSetNX {
	return &mSetNX{
		exists: &op.Op{Name: "msetnx-exists", Write: true, Run: runExists},
		set:    &op.Op{Name: "msetnx-set", Write: true, Run: runMSetNXPart},
	}
}

func (m *mSetNX) ops() []*op.Op { return []*op.Op{m.exists, m.set} }

func runMSetNXPart(c *op.Call) {
	replyBool(c, !c.Exists)
	if !c.Exists {
		setValue(c, c.Args[1], 0)
	}
}

func (m *mSetNX) run(ctx context.Context, c *Ctx) {
	if len(c.Args)%2 == 0 {
		c.Error("ERR wrong number of arguments for 'msetnx' command")
		return
	}
	pairs := dropRepeated(c.Args[1:])
	for i := 0; i < len(pairs); i += 2 {
		reply, err := c.Do(ctx, m.exists, c.Session.DB, pairs[i], []byte(m.exists.Name))
		if err != nil {
			c.Err = err
			return
		}
		if n, _ := replyNumber(reply); n != 0 {
			c.Bool(false)
			return
		}
	}
	for i := 0; i < len(pairs); i += 2 {
		reply, err := c.Do(ctx, m.set, c.Session.DB, pairs[i], []byte(m.set.Name), pairs[i+1])
		switch {
		case err != nil && i == 0:
			c.Err = err
			return
		case err != nil:
			c.Out = appendPartial(c.Out, err)
			return
		}
		if n, _ := replyNumber(reply); n == 0 {
			c.Bool(false)
			return
		}
	}
	c.Bool(true)
}

// dropRepeated removes pairs whose key follows again with another value.
func dropRepeated(pairs [][]byte) [][]byte {
	at := make(map[string]int, len(pairs)/2)
	kept := make([][]byte, 0, len(pairs))
	for i := 0; i < len(pairs); i += 2 {
		if j, seen := at[string(pairs[i])]; seen {
			kept[j+1] = pairs[i+1]
			continue
		}
		at[string(pairs[i])] = len(kept)
		kept = append(kept, pairs[i], pairs[i+1])
	}
	return kept
}
