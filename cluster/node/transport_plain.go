package node

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

const plainWarning = "values pass between this node and another one in plain text, because TLS fails between them: " +
	"give each node a certificate of the same authority"

// plainPeers implements rpc.Plain for Options.AdoptTLS. Plain text is allowed until the node has joined. A node
// that has needed it keeps it, across restarts, until it has TLS with all members. So it locks no node out.
type plainPeers struct {
	hasJoined func() bool
	save      func(needed bool) error
	log       zerolog.Logger

	mu     sync.Mutex   // orders the changes of these two, and of the file
	open   atomic.Int64 // connections without TLS
	needed atomic.Bool
}

// allowPlainPeers sets the transport's option, if the node adopts TLS.
func (n *Node) allowPlainPeers(o *rpc.Options) error {
	if !n.o.AdoptTLS || n.o.TLS == nil {
		return nil
	}
	p := &n.plain
	p.hasJoined, p.save, p.log = func() bool { return n.ring.Load() != nil }, n.dir.SavePlainPeers, n.log
	needed, err := n.dir.HasPlainPeers()
	p.needed.Store(needed)
	o.Plain = p
	return err
}

// keepPlainPeers notes the need for plain text in a directory of a release that ignored the certificates.
func (n *Node) keepPlainPeers() error {
	if n.id.Format >= datadir.FormatHeads || !n.o.AdoptTLS {
		return nil
	}
	return n.dir.SavePlainPeers(true)
}

func (p *plainPeers) Allowed() bool { return p.needed.Load() || !p.hasJoined() }

func (p *plainPeers) Count(change int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open.Add(int64(change)) == 1 && change > 0 {
		p.log.Warn().Msg(plainWarning)
		p.setNeeded(true)
	}
}

// review ends the need for plain text once all members are connected without it.
func (p *plainPeers) review(r *ring.Ring, connected func(ring.NodeID) bool) {
	if !p.needed.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	isMissing := func(m ring.Member) bool { return m.State != ring.Removed && !connected(m.ID) }
	if p.open.Load() == 0 && !slices.ContainsFunc(r.Members, isMissing) {
		p.setNeeded(false)
	}
}

func (p *plainPeers) setNeeded(needed bool) {
	if p.needed.Swap(needed) == needed {
		return
	}
	if err := p.save(needed); err != nil {
		p.log.Warn().Err(err).Msg("cannot note whether members need connections without TLS")
	}
}

// PlainText returns a warning while a node with TLS has connections without it, or else "".
func (n *Node) PlainText() string {
	if n.plain.open.Load() == 0 {
		return ""
	}
	return plainWarning
}
