package guess

import (
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Read reads a key at other nodes. The object is valid during the call of then.
type Read func(k replica.Key, then func(*vclock.Object, error))

// Lacks reports whether a guess for a step would need a record that only other nodes have.
func (g *Guesser) Lacks(s *op.Step, token ring.Token) bool {
	return s.Needs == op.LikelyReply && g.Wants(token)
}

// Wants reports whether Fetch would allow guesses for a key.
func (g *Guesser) Wants(token ring.Token) bool {
	k := g.keys[token]
	return !k.unknown && k.fetched == nil && !g.hasReplica(token)
}

// Fetch reads some keys at the same time, and waits for them. The stored records have none of the run's effects yet.
// Of a large collection only the head arrives, which allows no guess.
func (g *Guesser) Fetch(keys []replica.Key, read Read) {
	records, done := make([][]byte, len(keys)), make(chan struct{}, len(keys))
	for i, name := range keys {
		read(name, func(o *vclock.Object, err error) {
			switch {
			case err != nil, o.Paged():
			case o.Empty():
				records[i] = []byte{}
			default:
				records[i] = o.Append(nil)
			}
			done <- struct{}{}
		})
	}
	g.node.Options.EndTurn()
	for range keys {
		<-done
	}
	for i, name := range keys {
		k := g.keys[name.Token]
		k.fetched, k.unknown = records[i], records[i] == nil
		g.keys[name.Token], g.held = k, g.held+len(k.fetched)
	}
}
