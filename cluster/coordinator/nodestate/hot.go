package nodestate

import (
	"time"

	"kvstore/cluster/coordinator/hot"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// CountRead counts a client's read.
func (n *Node) CountRead(r *op.Request) {
	if n.Metrics.Reads.Add(1); !r.IsCounted {
		n.CountKey(r.DB, r.Key, false)
	}
}

// CountWrite counts a client's write.
func (n *Node) CountWrite(r *op.Request) {
	if n.Metrics.Writes.Add(1); !r.IsCounted {
		n.CountKey(r.DB, r.Key, true)
	}
}

// CountPlain counts the reads and writes that share a client's request.
func (n *Node) CountPlain(r *op.Request, commands []op.Plain) {
	for i := range commands {
		c := &commands[i]
		if c.Op.Write {
			n.Metrics.Writes.Add(1)
		} else {
			n.Metrics.Reads.Add(1)
		}
		if !r.IsCounted {
			n.CountKey(r.DB, c.Key, c.Op.Write)
		}
	}
}

// CountKey counts a client's use of a key towards the hot keys.
func (n *Node) CountKey(db uint8, key []byte, isWrite bool) {
	stream, uses := &n.hot.Reads, &n.Metrics.KeyReads
	if isWrite {
		stream, uses = &n.hot.Writes, &n.Metrics.KeyWrites
	}
	if number := uses.Add(1); stream.Due(number) {
		if v := n.View(); v != nil {
			token := ring.TokenOf(db, key)
			stream.Sample(number, token, v.Ring.PartitionOf(token), db, key)
		}
	}
}

// IsHot reports whether the reads of a key are spread over its replicas.
func (n *Node) IsHot(t ring.Token) bool { return n.hot.Hot(t) }

// Hot returns the keys that this node's clients ask for most.
func (n *Node) Hot(now time.Time) *hot.Report {
	return n.hot.Report(now, n.Metrics.KeyReads.Load(), n.Metrics.KeyWrites.Load())
}

// TickHot finds out anew which keys are hot. It is to be called a few times a second.
func (n *Node) TickHot(now time.Time) {
	n.hot.Tick(now, n.Metrics.KeyReads.Load(), n.Metrics.KeyWrites.Load())
}

// HotKeys returns of how many keys this node spreads the reads over the replicas.
func (n *Node) HotKeys() int { return n.hot.HotKeys() }
