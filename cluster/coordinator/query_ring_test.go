package coordinator

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/coordinator/reads"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// movingQueries refuses queries for a while, with an error for each replica.
type movingQueries struct {
	nodestate.Collections
	errs  map[ring.NodeID]error
	until time.Time
}

func (m movingQueries) AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	if time.Now().After(m.until) {
		return m.Collections.AskQuery(ctx, to, request)
	}
	return wire.Append(nil, &wire.Message{Kind: wire.WriteReply, Status: message.StatusOf(m.errs[to])}), nil
}

func TestQueryOutlastsChangesOfTheRing(t *testing.T) {
	const timeout = time.Second
	moved, lacks := op.ErrChanging, op.ErrNoQuorum
	for name, c := range map[string]struct {
		replicas      [3]error
		lasts, within time.Duration
		want          error
	}{
		"each replica gets a new ring": {[3]error{moved, moved, moved}, timeout / 2, timeout, nil},
		"the others have no copy yet":  {[3]error{moved, lacks, lacks}, timeout / 2, timeout, nil},
		"the changes never end":        {[3]error{moved, moved, moved}, time.Hour, timeout, lacks},
		"no ring changes":              {[3]error{lacks, lacks, lacks}, time.Hour, timeout / 10, lacks},
	} {
		for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
			synctest.Test(t, func(t *testing.T) {
				j := newTransferTest(t, 0, func(o *Options) { o.Defaults.Mode = op.Sloppy })
				j.finish(j.from.submit("set", j.key, "v"))
				n, began, errs := j.outside, time.Now(), map[ring.NodeID]error{}
				for i, id := range j.ring.Replicas(j.partition) {
					errs[id] = c.replicas[i]
				}
				n.node.Options.Collections = movingQueries{n.node.Options.Collections, errs, began.Add(c.lasts)}
				r, key := &clientRequest{done: make(chan struct{})}, []byte(j.key)
				r.Op, r.Owner, r.Effective = n.node.Options.Ops["get"], r, op.Levels{Mode: mode, Timeout: timeout}
				n.writes.StartQuery(&r.Request, reads.Query{Key: replica.Key{Token: ring.TokenOf(0, key), Name: key}})
				j.finish(r)
				isRight := errors.Is(r.Err, c.want) && (r.Err != nil || string(r.Out) == "v")
				if took := time.Since(began); !isRight || took > c.within {
					t.Errorf("%s, %v: %q, %v after %v", name, mode, r.Out, r.Err, took)
				}
			})
		}
	}
}

// With one copy of each key, no other replica can say that the ring has changed.
func TestFormerReplicaSaysThatAQueryHasMoved(t *testing.T) {
	j := newTransferTest(t, 0)
	j.adoptRing(j.rings[3], j.from)
	key := []byte(j.key)
	m := wire.Message{Kind: wire.Write, Token: ring.TokenOf(0, key), Key: key, Op: []byte("get")}
	answer, err := j.outside.AskQuery(t.Context(), j.from.id, wire.Append(nil, &m))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Decode(answer); err != nil || !errors.Is(message.ErrorOf(&m), op.ErrChanging) {
		t.Errorf("the answer is %v, %v", message.ErrorOf(&m), err)
	}
}
