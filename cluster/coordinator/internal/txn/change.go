package txn

import (
	"encoding/binary"
	"math"
	"slices"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// branchChanges is what a branch reports of its effects; see nodestate.Change.
type branchChanges struct {
	ranAt     int64            // Call.Now of the steps
	writer    nodestate.Writer // of the present step, if the program runs at another node
	events    []stepEvents     // in the order of the steps
	changes   []stepEvents     // those that are stored, and not reported yet
	wave      int              // of the present step; see eventOrder
	reporting reporting
}

type stepEvents struct {
	key     *workingCopy
	events  []string
	by      nodestate.Writer // if the branch has several clients
	index   int              // among the events of the branch
	wave    int
	expired bool              // see nodestate.Change.Expired
	change  *nodestate.Change // once the effect is stored
}

// stepTag is what a branch at another node has to know of a step to report it. It travels before the step:
//
//	wave ‖ node ‖ client ‖ request
type stepTag struct {
	wave int
	by   nodestate.Writer // zero unless the run is that of a group
}

func (t stepTag) append(dst []byte) []byte {
	for _, n := range [...]uint64{uint64(t.wave), uint64(t.by.Node), t.by.Client, t.by.Request} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func readStepTag(r *codec.Reader) stepTag {
	return stepTag{int(r.Uvarint()), nodestate.Writer{Node: ring.NodeID(r.Uvarint()), Client: r.Uvarint(), Request: r.Uvarint()}}
}

// takeTag precedes the step of a tag.
func (b *branch) takeTag(t stepTag) {
	if b.wave, b.writer = t.wave, t.by; t.by.Node != 0 {
		b.runs = groupOfTxns
	}
}

// allWaves lets releaseChanges report everything.
const allWaves = math.MaxInt

// changeSize is what a Change counts for among the effects of a transaction, besides its key.
const changeSize = 256

// noteEvents keeps the events of a step that has had an effect.
func (b *branch) noteEvents(k *workingCopy, c *op.Run) {
	b.ranAt = c.Now
	isOwnChange := b.hasSeveralClients() && c.Notifies&op.EventChange != 0 // each client must be known as its writer
	if events := c.AllEvents(); len(events) > 0 || isOwnChange {
		k.hasEvents, b.events = true, append(b.events, stepEvents{key: k, events: events, by: b.writtenBy(), index: len(b.events), wave: b.wave})
		b.written += changeSize + len(k.key.Name)
	}
}

// noteExpired puts the keys whose expired values the effects replace before all other events. The local
// copy may have missed a later deadline, so releaseChanges reports only what the replicas have acknowledged.
// The caller holds the locks of the keys.
func (b *branch) noteExpired() {
	if b.c.node.Notifies()&op.EventExpired == 0 {
		return
	}
	var expired []stepEvents
	for _, k := range b.keys {
		if k.wrote() && !k.carried && k.p.rep.EndsExpired(&k.s, k.key, b.ranAt) {
			expired = append(expired, stepEvents{key: k, by: b.writtenBy(), index: -1, expired: true})
		}
	}
	b.events = slices.Insert(b.events, 0, expired...)
}

func (b *branch) writtenBy() nodestate.Writer {
	if b.txn != nil {
		return b.txn.job.Writer()
	}
	return b.writer
}

// beginChanges queues the events of the stored effects. The caller holds the locks of the keys.
func (b *branch) beginChanges() {
	for _, e := range b.events {
		if !b.hasSeveralClients() {
			e.by = b.writtenBy()
		}
		e.change = b.c.node.BeginChange(e.key.key, e.by)
		e.change.Events, b.changes = e.events, append(b.changes, e)
	}
}

// reports says whether the branch has something to report before its client gets the reply.
func (b *branch) reports() bool {
	return len(b.changes) > 0 || b.wrote() && b.c.node.Notifies()&op.EventChange != 0
}

// reportChanges reports the effects once their writes have ended.
func (b *branch) reportChanges() {
	if !b.reports() {
		return
	}
	if b.reporting == atCommit {
		b.releaseChanges(allWaves)
	}
	for _, k := range b.keys {
		isChanged := k.wrote() && !k.carried && !b.isDropped
		if isChanged && !k.hasEvents {
			b.c.node.Options.Changed(&nodestate.Change{Key: k.key, Writer: b.writtenBy()})
		}
	}
}

// releaseChanges reports the events of the waves up to one, and returns whether there were any.
func (b *branch) releaseChanges(wave int) (some bool) {
	b.changes = slices.DeleteFunc(b.changes, func(e stepEvents) bool {
		if e.wave <= wave {
			e.change.Expired = e.expired && !e.key.mayBeBehind
			b.c.node.EndChange(e.change, !b.isDropped)
			some = true
		}
		return e.wave <= wave
	})
	return some
}
