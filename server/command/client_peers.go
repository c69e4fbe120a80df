package command

import (
	"bytes"
	"errors"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/resp"
)

// Spread is the part of a Local command that concerns the clients of other nodes. The server first sends the call to
// all of these nodes, and then runs the command with their answers in Ctx.Answers.
type Spread struct {
	// Names returns the IDs of the clients that a call names. A call that names none covers the scope.
	Names func(c *Ctx) (ids []uint64)
	// OnlyNamed says that a call without an ID stays at its node in any scope.
	OnlyNamed bool
	// NeedsAll says that Ctx.Answers also has the nodes that have not answered although they are not down.
	NeedsAll bool
	// Begin, if set, acts before a call that covers the cluster goes to the other nodes. It returns a state for Join.
	Begin func(c *Ctx) (state []byte)
	// Join, if set, takes the place of Serve for a command with Begin.
	Join func(c *Ctx, state []byte) (answer []byte)
	// Serve runs the call at another node. The answer is empty if that has no such client.
	Serve func(c *Ctx, from ring.NodeID) (answer []byte)
}

// Answer is a result of Spread.Serve that is not empty. Body is nil for a node without an answer; see Spread.NeedsAll.
type Answer struct {
	From ring.NodeID
	Body []byte
}

// coversCluster reports whether the commands of the client on clients apply to all nodes.
func (c *Ctx) coversCluster() bool { return c.Env.ClusterScope && c.single() }

// Question returns the request for the other nodes, or nil if a call needs none. isForOne says that at most one node
// has an answer. c is a copy, because an invalid call gets its error only when it runs.
func (s *Spread) Question(c Ctx, args [][]byte) (request []byte, isForOne bool) {
	var ids []uint64
	if c.Args, c.Out = args, nil; s.Names != nil {
		ids = s.Names(&c)
	}
	needsOthers := slices.ContainsFunc(ids, func(id uint64) bool { return !c.Env.Broker.Has(id) })
	if len(ids) == 0 {
		needsOthers = !s.OnlyNamed && c.coversCluster()
	}
	var state []byte
	if needsOthers && s.Begin != nil {
		state = s.Begin(&c)
	}
	if !needsOthers || len(c.Out) > 0 {
		return nil, false
	}
	return append(callList(nil).add(0, args...), state...), len(ids) == 1
}

// ServePeer answers the Question of another node, which has checked the rights of its client.
func (e *Env) ServePeer(from ring.NodeID, request []byte) ([]byte, error) {
	_, args := (*callList)(&request).take(nil)
	cmd := e.Table.resolveSent(args)
	if cmd == nil || cmd.Spread == nil {
		return nil, errors.New("the node does not know this command on clients")
	}
	c := &Ctx{Session: &Session{Proto: 2}, Env: e, Args: args}
	if state := request; cmd.Spread.Join != nil {
		return cmd.Spread.Join(c, state), nil
	}
	return cmd.Spread.Serve(c, from), nil
}

// serveBy returns a Spread.Serve that runs the command itself. The answer is the failure of its fence, or else its
// reply, unless that is 0 or an error.
func serveBy(run func(*Ctx)) func(*Ctx, ring.NodeID) []byte {
	return func(c *Ctx, _ ring.NodeID) []byte {
		if run(c); c.Out[0] == '-' || string(c.Out) == ":0\r\n" {
			return nil
		}
		if c.Fence != nil {
			if failure := c.Fence(); failure != nil {
				return failure
			}
		}
		return c.Out
	}
}

// nameOf returns the name of a member, or its ID if it has left.
func (c *Ctx) nameOf(id ring.NodeID) string {
	if m := c.Env.Topology.Ring().Member(id); m != nil {
		return m.Name
	}
	return id.String()
}

// countElsewhere adds up the answers of serveBy. OK counts as one.
func (c *Ctx) countElsewhere() (sum int64) {
	for _, a := range c.Answers {
		n, isNumber := resp.ParseInt64(bytes.TrimSpace(a.Body[1:]))
		if !isNumber {
			n = 1
		}
		sum += n
	}
	return sum
}

func listedIDs(c *Ctx) []uint64 {
	var f clientFilter
	f.parseList(c)
	return f.ids
}

func serveClientList(c *Ctx, _ ring.NodeID) []byte {
	var f clientFilter
	if !f.parseList(c) {
		return nil
	}
	return f.list(c)
}

func killedIDs(c *Ctx) []uint64 {
	var f clientFilter
	if len(c.Args) > 3 {
		f.parseKill(c)
	}
	return f.ids
}

func unblockedIDs(c *Ctx) []uint64 {
	if id, ok := resp.ParseInt64(c.Args[2]); ok {
		return []uint64{uint64(id)}
	}
	return nil
}

func listenerIDs(c *Ctx) []uint64 {
	var o trackingOptions
	if o.parse(c.Args[3:], func(id uint64) bool { return id != 0 }); o.Redirect == 0 {
		return nil
	}
	return []uint64{o.Redirect}
}

func serveListener(c *Ctx, from ring.NodeID) []byte {
	if ids := listenerIDs(c); ids != nil && c.Env.Broker.Listen(ids[0], from) {
		c.OK()
	}
	return c.Out
}
