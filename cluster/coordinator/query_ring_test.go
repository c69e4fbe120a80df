package coordinator

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// movingQueries refuses queries for a while, with an error for each replica.
type movingQueries struct {
	nodestate.Collections
	errs      map[ring.NodeID]error
	until     time.Time
	meanwhile func()
}

func (m movingQueries) AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	if time.Now().After(m.until) {
		return m.Collections.AskQuery(ctx, to, request)
	}
	m.meanwhile()
	return wire.Append(nil, &wire.Message{Kind: wire.WriteReply, Status: message.StatusOf(m.errs[to])}), nil
}

func TestQueryOutlastsChangesOfTheRing(t *testing.T) {
	const timeout = time.Second
	moved, lacks := op.ErrChanging, op.ErrNoQuorum
	for name, c := range map[string]struct {
		mode          op.Mode
		replicas      [3]error
		ringComes     bool // to the client's node, while it asks
		lasts, within time.Duration
		want          error
	}{
		"each replica gets a new ring": {op.Sloppy, [3]error{moved, moved, moved}, false, 2 * timeout, 3 * timeout, nil},
		"the others have no copy yet":  {op.Sloppy, [3]error{moved, lacks, lacks}, false, timeout / 2, timeout, nil},
		"the same in strict mode":      {op.Strict, [3]error{moved, lacks, lacks}, false, timeout / 2, timeout, nil},
		"only the client's node knows": {op.Sloppy, [3]error{lacks, lacks, lacks}, true, 0, timeout, nil},
		"the change never ends":        {op.Sloppy, [3]error{moved, moved, moved}, false, time.Hour, 3 * timeout, moved},
		"no ring changes":              {op.Sloppy, [3]error{lacks, lacks, lacks}, false, time.Hour, timeout / 10, lacks},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := newTransferTest(t, 0, func(o *Options) { o.Defaults.Mode = op.Sloppy })
			j.finish(j.from.submit("set", j.key, "v"))
			n, began := j.outside, time.Now()
			n.node.SetTimeouts(timeout/2, timeout)
			m := movingQueries{n.node.Options.Collections, map[ring.NodeID]error{}, began.Add(c.lasts), func() {}}
			for i, id := range j.ring.Replicas(j.partition) {
				m.errs[id] = c.replicas[i]
			}
			if c.ringComes {
				m.meanwhile = func() { j.adoptRing(j.rings[1], j.all()...) }
			}
			n.node.Options.Collections = m
			r, key := &clientRequest{done: make(chan struct{})}, []byte(j.key)
			r.Op, r.Done, r.Effective.Mode = n.node.Options.Ops["get"], r, c.mode
			n.writes.StartQuery(&r.Request, reads.Query{Key: replica.Key{Token: ring.TokenOf(0, key), Name: key}})
			j.finish(r)
			isRight := errors.Is(r.Err, c.want) && (r.Err != nil || string(r.Out) == "v")
			if took := time.Since(began); !isRight || took > c.within {
				t.Errorf("%s: %q, %v after %v", name, r.Out, r.Err, took)
			}
		})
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
