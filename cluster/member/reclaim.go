package member

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// reclaimer gives a member that has lost its directory its old place in the ring.
//
// The node starts with an empty directory, and so with a new id, and asks to join. The ring has a
// member of its name, so the node asks all living members whether that member is dead (reclaim). If
// all agree, its directory becomes that of the old member, in a new incarnation, and the process
// ends: a node's id cannot change while it talks to others. The next process is filled by the other
// replicas.
type reclaimer struct {
	*shared
	abandon func() error // see Data.Abandon
	fence   *fence
	founder *founder
}

// handle registers the handler.
func (c *reclaimer) handle() { c.calls.Handle(call.Reclaim, c.serve) }

// oldPlace returns the member with the name of a node that is none. The node holds nothing, and was
// that member before its directory was emptied, at whatever address: gossip lets no two living
// nodes have one name.
func oldPlace(r *ring.Ring, m ring.Member) *ring.Member {
	for i := range r.Members {
		if old := &r.Members[i]; old.Name == m.Name && old.ID != m.ID && old.State != ring.Removed {
			return old
		}
	}
	return nil
}

// allows says why a node may not take the place of an old member yet, nil if it may.
func (c *reclaimer) allows(old *ring.Member) error {
	if old.ID == c.id.Node {
		return fmt.Errorf("%w: node %q at %s is there; set node.name", ErrRefused, old.Name, old.RPC)
	}
	if !c.fence.mayReplace(old.ID) {
		return fmt.Errorf("the ring has a node named %q at %s, which is not known to be dead yet", old.Name, old.RPC)
	}
	return nil
}

// serve agrees that a node takes its old place. The body is the node's gossip.Meta. The answer
// says when the last incarnation there began that this member knows of: 8 bytes, big endian, 0 for
// none. While the member's timestamps are too far ahead for the node, the Unix nanosecond of its machine follows.
func (c *reclaimer) serve(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	var meta gossip.Meta
	if err := meta.Decode(body); err != nil {
		return nil, err
	}
	r := c.ring.Load()
	if r == nil {
		return nil, errNotMember
	}
	old := oldPlace(r, memberOf(meta))
	if old == nil {
		return nil, errors.New("the ring has no such place")
	}
	if err := c.allows(old); err != nil {
		return nil, err
	}
	answer := binary.BigEndian.AppendUint64(nil, c.fence.promise(old.ID))
	if c.o.Clock.Lead() > hlc.MaxAhead {
		answer = binary.BigEndian.AppendUint64(answer, uint64(c.o.Now().UnixNano()))
	}
	return answer, nil
}

// askAll asks every member that gossip knows to live whether this node may have an old place. Any
// of them may still be connected to the old member. It returns when the last incarnation there
// began.
func (c *reclaimer) askAll(ctx context.Context, peers *gossip.Members, r *ring.Ring, old ring.NodeID) (since hlc.Timestamp, err error) {
	self := c.meta()
	body, err := self.Append(nil)
	if err != nil {
		return 0, err
	}
	asked := 0
	for _, m := range peers.Members() {
		if !m.Alive || m.NodeID == c.id.Node || r.Member(m.NodeID) == nil {
			continue
		}
		if m.NodeID == old {
			return 0, fmt.Errorf("gossip does not know yet that node %q is dead", m.Name)
		}
		reply, err := c.calls.CallAt(ctx, m.RPC, call.Reclaim, body, c.o.Clock.Last())
		switch {
		case err != nil:
			return 0, err
		case reply.Status != wire.OK:
			return 0, &call.Error{Node: m.Name, Status: reply.Status, Text: string(reply.Body)}
		case len(reply.Body) == 16:
			if wall := time.Unix(0, int64(binary.BigEndian.Uint64(reply.Body[8:]))); c.o.Now().Sub(wall).Abs() <= hlc.MaxAhead {
				c.o.Clock.Follow(hlc.Timestamp(reply.Now))
			}
		case len(reply.Body) != 8:
			return 0, call.ErrMalformed
		}
		// Writes of the new incarnation must have later timestamps than those of the old one.
		if err := c.o.Clock.Observe(hlc.Timestamp(reply.Now)); err != nil {
			return 0, err
		}
		since = max(since, hlc.Timestamp(binary.BigEndian.Uint64(reply.Body)))
		asked++
	}
	if asked == 0 {
		return 0, errors.New("no member agrees yet")
	}
	return since, nil
}

// reclaim makes the directory that of the old member, once every living member agrees. It returns
// ErrOldPlace then.
func (c *reclaimer) reclaim(ctx context.Context, peers *gossip.Members, r *ring.Ring) error {
	old := oldPlace(r, memberOf(c.meta()))
	if old == nil || c.o.Replica.HoldsData() {
		return fmt.Errorf("%w: the ring that was sent does not have this node", ErrRefused)
	}
	since, err := c.askAll(ctx, peers, r, old.ID)
	if err != nil {
		return err
	}
	return c.ring.Hold(func() error {
		if err := c.founder.allows(r); err != nil {
			return err
		}
		if err := c.abandon(); err != nil { // first, so that the data is filled after a crash too
			return err
		}
		if r.IsRestored(old) {
			if err := c.dir.SetUnrestored(true); err != nil {
				return err
			}
		}
		// The promises that the old member made as a voter are lost. The new incarnation votes once
		// the ring has it.
		if err := (datadir.Register{Dir: c.dir}).Remove(); err != nil {
			return err
		}
		if err := c.dir.SaveRing(r); err != nil {
			return err
		}
		id := *c.id
		id.Node, id.Since = old.ID, max(since, id.Since)
		id.Renew(c.now())
		if err := c.dir.SaveIdentity(id); err != nil {
			return err
		}
		c.ending.succeed(id)
		return fmt.Errorf("%w: it is %v, in incarnation %x", ErrOldPlace, old.ID, vclock.Incarnation(id.Incarnation))
	})
}
