package command

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/resp"
)

// clusterCommands returns the commands that show the ring to clients of Redis Cluster.
func clusterCommands() []*Command {
	cluster := &Command{
		Name: "cluster", Arity: -2, Since: "3.0.0", Complexity: "Depends on subcommand.",
		Summary: "A container for the commands of Redis Cluster.",
		Sub:     append(clusterViewCommands(), clusterSlotCommands()...),
	}
	all := []*Command{
		onlyAsCluster(cluster),
		{
			Name: "readonly", Arity: 1, Flags: Loading | Stale | Fast, Since: "3.0.0", Complexity: "O(1)", Categories: CatConnection,
			Summary: "Has no effect, because every node serves reads of all keys.",
			Local:   func(c *Ctx) { c.Session.ReadOnly = true; c.OK() },
		},
		{
			Name: "readwrite", Arity: 1, Flags: Loading | Stale | Fast, Since: "3.0.0", Complexity: "O(1)", Categories: CatConnection,
			Summary: "Has no effect, like READONLY.",
			Local:   func(c *Ctx) { c.Session.ReadOnly = false; c.OK() },
		},
		{
			Name: "asking", Arity: 1, Flags: Fast, Since: "3.0.0", Complexity: "O(1)", Categories: CatConnection,
			Summary: "Makes this node serve the next command with keys, even if it would otherwise redirect the client.",
			Local:   func(c *Ctx) { c.Session.Asking = true; c.OK() },
		},
	}
	for _, c := range all {
		inFamily(c, GroupCluster, 0)
	}
	return all
}

// clusterViewCommands returns the subcommands that show the nodes and their slots.
func clusterViewCommands() []*Command {
	const flags = Loading | Stale
	tips := []string{"nondeterministic_output"}
	return []*Command{
		{
			Name: "info", Arity: 2, Flags: flags, Since: "3.0.0", Complexity: "O(1)", Tips: tips,
			Summary: "Returns the state of the cluster.",
			Local:   runClusterInfo,
		},
		{
			Name: "nodes", Arity: 2, Flags: flags, Since: "3.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of partitions",
			Summary:    "Returns the nodes with their slots.",
			Local:      runClusterNodes,
		},
		{
			Name: "slots", Arity: 2, Flags: flags, Since: "3.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of partitions",
			History:    []Change{{"4.0.0", "Added node IDs."}, {"7.0.0", "Added further addresses of a node."}},
			Summary:    "Returns the ranges of slots with the nodes that hold them.",
			Local:      runClusterSlots,
		},
		{
			Name: "shards", Arity: 2, Flags: flags, Since: "7.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of partitions",
			Summary:    "Returns the nodes with their ranges of slots.",
			Local:      runClusterShards,
		},
		{
			Name: "links", Arity: 2, Flags: flags, Since: "7.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of nodes",
			Summary:    "Returns the connections to other nodes.",
			Local:      runClusterLinks,
		},
		{
			Name: "replicas", Arity: 3, Flags: flags | Admin, Since: "5.0.0", Complexity: "O(N) where N is the number of partitions", Tips: tips,
			Summary: "Returns no nodes, because each is a master. `CLUSTER SLOTS` has the replicas of each range of slots.",
			Args:    []Arg{stringArg("node-id")}, Local: runClusterReplicas,
		},
		{
			Name: "slaves", Arity: 3, Flags: flags | Admin, Since: "3.0.0", Complexity: "O(N) where N is the number of partitions", Tips: tips,
			Summary: "Is `CLUSTER REPLICAS`.",
			Args:    []Arg{stringArg("node-id")}, Local: runClusterReplicas,
		},
	}
}

// clusterSlotCommands returns the subcommands for single slots and for this node.
func clusterSlotCommands() []*Command {
	const flags = Loading | Stale
	return []*Command{
		{
			Name: "myid", Arity: 2, Flags: flags, Since: "3.0.0", Complexity: "O(1)",
			Summary: "Returns the ID of this node.",
			Local:   func(c *Ctx) { c.BulkString(c.nodeName(c.Env.Topology.Self().ID)) },
		},
		{
			Name: "keyslot", Arity: 3, Flags: flags, Since: "3.0.0",
			Complexity: "O(N) where N is the number of bytes in the key",
			Summary:    "Returns the slot of a key.",
			Args:       []Arg{stringArg("key")},
			Local:      func(c *Ctx) { c.Int(int64(ring.SlotOf(c.Args[2]))) },
		},
		{
			Name: "countkeysinslot", Traits: ListsKeys, Arity: 3, Flags: flags, Since: "3.0.0",
			Complexity: "O(N) where N is the number of keys in the slot",
			Summary:    "Returns the number of keys in a slot.",
			Args:       []Arg{integerArg("slot")},
			Wait:       runCountKeysInSlot,
		},
		{
			Name: "getkeysinslot", Traits: ListsKeys, Arity: 4, Flags: flags, Since: "3.0.0",
			Complexity: "O(N) where N is the number of keys asked for",
			Tips:       []string{"nondeterministic_output"},
			Summary:    "Returns some keys of a slot in the connection's database.",
			Args:       []Arg{integerArg("slot"), integerArg("count")},
			Wait:       runGetKeysInSlot,
		},
		{
			Name: "help", Arity: 2, Flags: flags, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Returns a description of the subcommands.",
			Local:   runClusterHelp,
		},
	}
}

func runClusterHelp(c *Ctx) {
	c.help("CLUSTER",
		"COUNTKEYSINSLOT <slot>", "    Return the number of keys in <slot>.",
		"GETKEYSINSLOT <slot> <count>", "    Return key names in a slot.",
		"INFO", "    Return information about the cluster.",
		"KEYSLOT <key>", "    Return the hash slot for <key>.",
		"MYID", "    Return the node id.",
		"NODES", "    Return cluster configuration seen by node. Output format:",
		"    <id> <ip:port@cport> <flags> <master> <pings> <pongs> <epoch> <link> <slot> ...",
		"REPLICAS <node-id>", "    Return no nodes, because each is a master.",
		"SLAVES <node-id>", "    The same as REPLICAS.",
		"SLOTS", "    Return information about slots range mappings. Each range is made of:",
		"    start, end, master and replicas IP addresses, ports and ids",
		"SHARDS", "    Return information about slot range mappings and the nodes associated with them.",
		"LINKS", "    Return information about all network links between this node and its peers.",
		"    Output format is an array where each array element is a map containing attributes of a link")
}

// parseSlot parses a slot, or replies with an error. complaint is the error for a number out of
// range.
func (c *Ctx) parseSlot(word []byte, complaint string) (int, bool) {
	slot, ok := resp.ParseInt64(word)
	switch {
	case !ok:
		c.Error(resp.ErrTextNotInteger)
	case slot < 0 || slot >= ring.Slots:
		c.Error(complaint)
		return 0, false
	}
	return int(slot), ok
}

func runCountKeysInSlot(ctx context.Context, c *Ctx) {
	slot, ok := c.parseSlot(c.Args[2], "ERR Invalid slot")
	if !ok {
		return
	}
	n, err := c.Env.Keys.Count(ctx, keyspace.Query{Slots: c.ownSlot(slot), Levels: c.levels()})
	if err != nil {
		c.Err = err
		return
	}
	c.Int(n.Living)
}

// maxKeysInSlot limits the reply of GETKEYSINSLOT, which is built in memory.
const maxKeysInSlot = 1 << 16

func runGetKeysInSlot(ctx context.Context, c *Ctx) {
	const complaint = "ERR Invalid slot or number of keys"
	slot, ok := c.parseSlot(c.Args[2], complaint)
	if !ok {
		return
	}
	limit, ok := resp.ParseInt64(c.Args[3])
	switch {
	case !ok:
		c.Error(resp.ErrTextNotInteger)
		return
	case limit < 0:
		c.Error(complaint)
		return
	}
	want := int(min(limit, maxKeysInSlot))
	var body []byte
	n := 0
	for q := (keyspace.Query{DB: c.Session.DB, Slots: c.ownSlot(slot), Levels: c.levels()}); n < want; {
		q.Count = want - n
		page, err := c.Env.Keys.Scan(ctx, q)
		if err != nil {
			c.Err = err
			return
		}
		for _, key := range page.Keys[:min(len(page.Keys), want-n)] {
			body = redcon.AppendBulk(body, key)
			n++
		}
		if q.Cursor = page.Cursor; q.Cursor == 0 {
			break
		}
	}
	c.Array(n)
	c.Out = append(c.Out, body...)
}

// runClusterInfo reports the state "fail" if this node cannot forward requests to the cluster.
// Cluster clients then stop sending commands. A full disk of this node is no such failure.
func runClusterInfo(c *Ctx) {
	view := c.clusterView()
	state, served := "ok", view.served
	if err := c.Env.Topology.Ready(); errors.Is(err, op.ErrNotReady) || errors.Is(err, op.ErrNoQuorum) || c.Env.Readiness.CutOff() != nil {
		state = "fail"
	}
	var w infoWriter
	w.line("cluster_state", state)
	w.number("cluster_slots_assigned", int64(view.assigned))
	w.number("cluster_slots_ok", int64(served))
	w.number("cluster_slots_pfail", 0)
	w.number("cluster_slots_fail", int64(view.assigned-served))
	w.number("cluster_known_nodes", int64(len(view.nodes)))
	w.number("cluster_size", int64(view.serving()))
	w.number("cluster_current_epoch", int64(view.epoch))
	w.number("cluster_my_epoch", int64(view.epoch))
	w.number("cluster_stats_messages_sent", 0)
	w.number("cluster_stats_messages_received", 0)
	w.number("total_cluster_links_buffer_limit_exceeded", 0)
	c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", string(w.text))
}

// runClusterLinks lists the connections to peers. It omits the fields about buffers of Redis's
// cluster bus, which does not exist here.
func runClusterLinks(c *Ctx) {
	self := c.Env.Topology.Self().ID
	var peers []string
	for _, n := range c.Env.Topology.Nodes() {
		if n.Connected && n.ID != self {
			peers = append(peers, c.nodeName(n.ID))
		}
	}
	c.Array(len(peers))
	for _, name := range peers {
		c.Map(3)
		for _, word := range []string{"direction", "to", "node", name, "events", "rw"} {
			c.BulkString(word)
		}
	}
}

func runClusterNodes(c *Ctx) {
	view := c.routingView()
	var text []byte
	for i := range view.nodes {
		text = view.nodes[i].appendLine(text, view.epoch)
	}
	c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", string(text))
}

func runClusterReplicas(c *Ctx) {
	if slices.ContainsFunc(c.routingView().nodes, func(n viewNode) bool { return n.name == string(c.Args[2]) }) {
		c.Array(0)
	} else {
		c.errorAbout("ERR Unknown node ", c.Args[2], "")
	}
}

func runClusterSlots(c *Ctx) {
	view := c.routingView()
	c.Array(len(view.ranges))
	for _, r := range view.ranges {
		c.Array(2 + len(r.holders))
		c.Int(int64(r.First))
		c.Int(int64(r.Last))
		for _, i := range r.holders {
			n := &view.nodes[i]
			c.Array(4)
			c.BulkString(n.host)
			c.Int(int64(n.port))
			c.BulkString(n.name)
			c.Map(0) // no other addresses
		}
	}
}

// runClusterShards leaves out a dead node whose slots others serve. Clients send commands such as DBSIZE to each shard.
func runClusterShards(c *Ctx) {
	shards := slices.DeleteFunc(c.routingView().nodes, func(n viewNode) bool { return !n.serves && !n.myself && len(n.slots) == 0 })
	c.Array(len(shards))
	for i := range shards {
		n := &shards[i]
		c.Map(2)
		c.BulkString("slots")
		c.Array(2 * len(n.slots))
		for _, s := range n.slots {
			c.Int(int64(s.First))
			c.Int(int64(s.Last))
		}
		c.BulkString("nodes")
		c.Array(1)
		c.Map(7)
		c.BulkString("id")
		c.BulkString(n.name)
		c.BulkString("port")
		c.Int(int64(n.port))
		c.BulkString("ip")
		c.BulkString(n.host)
		c.BulkString("endpoint")
		c.BulkString(n.host)
		c.BulkString("role")
		c.BulkString("master")
		c.BulkString("replication-offset")
		c.Int(0)
		c.BulkString("health")
		c.BulkString(n.health())
	}
}

// nodeName returns a node ID in the format of Redis Cluster: 40 hexadecimal digits. The first 16
// are the node ID. The rest is derived from the cluster ID, so that nodes of different clusters
// have different names.
func (c *Ctx) nodeName(id ring.NodeID) string {
	var clusterID uint64
	if r := c.Env.Topology.Ring(); r != nil {
		clusterID = r.ClusterID
	}
	return nodeName(id, clusterID)
}

func nodeName(id ring.NodeID, clusterID uint64) string {
	const golden = 0x9e3779b97f4a7c15
	filler := strconv.FormatUint(clusterID|1<<63, 16) + strconv.FormatUint(clusterID*golden>>32|1<<31, 16)
	return id.String() + filler
}
