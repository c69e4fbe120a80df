package pipeline

import (
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// homeKey returns the key by which the program travels. Wide pipelines of plain commands go by their lowest partition,
// so that most of them meet in one group.
func (g *series) homeKey() (db uint8, key []byte) {
	r, members := g.pipeline.shared.Env.Topology.Ring(), g.attempted()
	if r == nil || !op.MayBeWide(r, len(members)) || slices.ContainsFunc(members, func(m member) bool { return m.call == nil }) {
		return g.firstKey()
	}
	g.tokens = g.tokens[:0]
	for i := range members {
		g.tokens = append(g.tokens, ring.TokenOf(g.keyOf(g.next+i)))
	}
	_, configured := g.pipeline.shared.Requests.Replication()
	if lowest, isWide := op.IsWide(r, g.tokens); isWide && g.pipeline.Levels().Or(configured).Mode == op.Strict {
		return g.keyOf(g.next + lowest)
	}
	return g.firstKey()
}

// keyOf returns the first key of the member at an index, or nil.
func (g *series) keyOf(index int) (db uint8, key []byte) {
	m := g.members[index]
	if m.call == nil {
		return m.txn.request.DB, m.txn.key
	}
	args := g.argsOf(index)
	return m.call.DB, args[m.cmd.KeyIndex(args)]
}

// firstKey returns the first key of the attempt, or nil. That of a plain write comes first, because a program has to
// write the key by which it travels, or else a marker.
func (g *series) firstKey() (db uint8, key []byte) {
	if i := slices.IndexFunc(g.attempted(), member.mayWrite); i >= 0 && g.members[g.next+i].call != nil {
		return g.keyOf(g.next + i)
	}
	for i := range g.span {
		if db, key = g.keyOf(g.next + i); key != nil {
			return db, key
		}
	}
	return g.pipeline.client.DB, nil
}
