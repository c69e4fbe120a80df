package command

import (
	"net"
	"slices"
	"strconv"

	"kvstore/cluster/ring"
)

// clusterView is a consistent snapshot of the ring for CLUSTER NODES, SLOTS and SHARDS.
//
// Every node is a master, because each accepts any command for any key. The slots of a partition
// are listed under the replica that Topology.Ranked puts first. The other holders
// follow as replicas, except where the node is a shard: clients would take those masters for replicas.
// A node that writes at a local level names only those of its data centre, if one of them serves.
//
// A node that stalls keeps its slots. Otherwise clients would move their connections back and forth,
// although any other node can serve them meanwhile. A dead node loses its slots, as in Redis.
// Otherwise clients without another way to find the data would have to wait until the node is back
// or removed.
type clusterView struct {
	nodes       []viewNode
	ranges      []heldRange
	assigned    int // slots that have holders
	served      int // slots with a live holder
	epoch       ring.Epoch
	onlyMasters bool // ranges have one holder
}

// heldRange is a range of slots with the same holders. holders are indexes of nodes; the soft
// primary is the first.
type heldRange struct {
	ring.SlotRange
	holders []int
}

// viewNode is a node as clients see it.
type viewNode struct {
	id        ring.NodeID
	name      string
	host      string
	port      int
	busPort   int
	state     string // alive, suspect or dead
	myself    bool
	connected bool
	serves    bool             // clients are sent to it
	isDistant bool             // it is in another data centre, and this node writes at a local level
	heartbeat int64            // Unix milliseconds, 0 for none
	slots     []ring.SlotRange // the slots whose soft primary the node is
}

// clusterView returns a snapshot of the ring and the state of its nodes.
func (c *Ctx) clusterView() *clusterView { return c.viewOf(false) }

// routingView is the view that tells clients where to go. A node that is cut off takes all others for
// dead, and would claim every slot. It lists the slots as the nodes beyond the cut do instead.
func (c *Ctx) routingView() *clusterView { return c.viewOf(c.Env.Readiness.CutOff() != nil) }

func (c *Ctx) viewOf(cutOff bool) *clusterView {
	r, self, statuses := c.Env.Topology.Ring(), c.Env.Topology.Self(), c.Env.Topology.Nodes()
	local, _, _ := net.SplitHostPort(c.Session.LAddr)
	if r == nil {
		// The node is not in a ring yet and knows only itself.
		alone := viewNode{id: self.ID, name: nodeName(self.ID, 0), state: stateAlive, myself: true, connected: true, serves: true}
		alone.setAddress(self, local, c.Env.Info.Port)
		return &clusterView{nodes: []viewNode{alone}}
	}
	_, configured := c.Env.Requests.Replication()
	v, staysNearby := &clusterView{epoch: r.Epoch}, configured.W.IsNearby()
	for _, m := range r.Members {
		n := viewNode{id: m.ID, name: nodeName(m.ID, r.ClusterID), state: stateAlive, myself: m.ID == self.ID}
		n.isDistant = staysNearby && m.DC != self.DC
		for i := range statuses {
			if s := &statuses[i]; s.ID == m.ID {
				n.state, n.connected = s.State, s.Connected
				m = s.Member // includes the node's current addresses
				if !s.Heartbeat.IsZero() {
					n.heartbeat = s.Heartbeat.UnixMilli()
				}
			}
		}
		if n.myself {
			n.state, n.connected = stateAlive, true
		}
		if n.serves = n.state != stateDead; cutOff {
			n.serves = !n.connected && m.State != ring.Removed
		}
		n.setAddress(m, local, c.Env.Info.Port)
		v.nodes = append(v.nodes, n)
	}
	v.onlyMasters = c.isShard()
	v.setRanges(c.Env.Topology, r, cutOff)
	return v
}

const (
	stateAlive   = "alive"
	stateSuspect = "suspect"
	stateDead    = "dead"
)

// setRanges sets the ranges and the nodes' slots from the ring. It merges adjacent partitions with
// the same holders and omits nodes that do not serve.
func (v *clusterView) setRanges(t Topology, r *ring.Ring, cutOff bool) {
	for p := range r.InOrder() {
		first, last := r.SlotRange(p)
		var holders []int
		for _, i := range t.Ranked(r, p) {
			if v.nodes[i].serves {
				holders = append(holders, int(i))
			}
		}
		isDistant := func(i int) bool { return v.nodes[i].isDistant }
		if near := slices.DeleteFunc(slices.Clone(holders), isDistant); len(near) > 0 {
			holders = near
		}
		if cutOff && len(holders) == 0 { // clients refuse a list with gaps, and any node can use fallbacks
			if i := slices.IndexFunc(v.nodes, func(n viewNode) bool { return n.serves }); i >= 0 {
				holders = []int{i}
			}
		}
		slots := int(last-first) + 1
		if all := r.ReplicaIndexes(p); len(holders) > 0 {
			v.served += slots
		} else if len(all) > 0 {
			holders = []int{int(all[0])}
		} else {
			continue
		}
		if v.assigned += slots; v.onlyMasters {
			holders = holders[:1]
		}
		primary := &v.nodes[holders[0]]
		primary.slots = joinRange(primary.slots, ring.SlotRange{First: first, Last: last})
		if n := len(v.ranges); n > 0 && v.ranges[n-1].Last+1 == first && slices.Equal(v.ranges[n-1].holders, holders) {
			v.ranges[n-1].Last = last
			continue
		}
		v.ranges = append(v.ranges, heldRange{ring.SlotRange{First: first, Last: last}, holders})
	}
}

// joinRange appends next to ranges, or extends the last range if next is adjacent.
func joinRange(ranges []ring.SlotRange, next ring.SlotRange) []ring.SlotRange {
	if n := len(ranges); n > 0 && ranges[n-1].Last+1 == next.First {
		ranges[n-1].Last = next.Last
		return ranges
	}
	return append(ranges, next)
}

// serving returns the number of nodes with slots.
func (v *clusterView) serving() int {
	n := 0
	for i := range v.nodes {
		if len(v.nodes[i].slots) > 0 {
			n++
		}
	}
	return n
}

// ClientAddress returns the address of a member for a MOVED error. If the member listens on all
// interfaces, the host is the one that other nodes use.
func ClientAddress(m *ring.Member) string {
	host, port, err := net.SplitHostPort(m.Client)
	if err != nil {
		return m.Client
	}
	if unspecified(host) {
		host, _, _ = net.SplitHostPort(m.RPC)
	}
	return redisAddress(host, port)
}

// redisAddress formats an address as in Redis's MOVED errors and CLUSTER NODES: an IPv6 address has
// no brackets, and clients split at the last colon. CLIENT LIST uses brackets, as in Redis.
func redisAddress(host, port string) string { return host + ":" + port }

// setAddress sets the node's host and ports. If the member listens on all interfaces, the host is
// the one that other nodes use. For this node it is the address that the client connected to. A
// port of 0 was chosen by the kernel, and only this node knows it.
func (n *viewNode) setAddress(m ring.Member, local string, localPort int) {
	rpcHost, rpcPort, _ := net.SplitHostPort(m.RPC)
	host, port, _ := net.SplitHostPort(m.Client)
	n.host = host
	n.port, _ = strconv.Atoi(port)
	n.busPort, _ = strconv.Atoi(rpcPort)
	if n.myself && n.port == 0 {
		n.port = localPort
	}
	if unspecified(n.host) && !n.myself {
		n.host = rpcHost
	}
	if unspecified(n.host) {
		n.host = local
	}
}

func unspecified(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// appendLine appends the node's line of CLUSTER NODES:
//
//	id host:port@busport flags - ping-sent pong-received epoch link slot ...
func (n *viewNode) appendLine(dst []byte, epoch ring.Epoch) []byte {
	dst = append(dst, n.name+" "+redisAddress(n.host, strconv.Itoa(n.port))+"@"+strconv.Itoa(n.busPort)+" "...)
	if n.myself {
		dst = append(dst, "myself,"...)
	}
	dst = append(dst, "master"...)
	switch n.state {
	case stateSuspect:
		dst = append(dst, ",fail?"...)
	case stateDead:
		dst = append(dst, ",fail"...)
	}
	dst = append(dst, " - 0 "...)
	if n.myself {
		dst = append(dst, '0')
	} else {
		dst = strconv.AppendInt(dst, n.heartbeat, 10)
	}
	dst = append(dst, ' ')
	dst = strconv.AppendUint(dst, uint64(epoch), 10)
	if n.connected {
		dst = append(dst, " connected"...)
	} else {
		dst = append(dst, " disconnected"...)
	}
	for _, s := range n.slots {
		dst = append(dst, ' ')
		dst = strconv.AppendUint(dst, uint64(s.First), 10)
		if s.Last != s.First {
			dst = append(dst, '-')
			dst = strconv.AppendUint(dst, uint64(s.Last), 10)
		}
	}
	return append(dst, '\n')
}

func (n *viewNode) health() string {
	if !n.serves {
		return "fail"
	}
	return "online"
}
