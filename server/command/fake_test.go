package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/node/status"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/resp"
	"kvstore/server/acl"
)

const testClusterID = 0x0123456789abcdef

// fakeCluster is a fakeNode with a ring.
type fakeCluster struct {
	*fakeNode
	ring    *ring.Ring
	self    ring.Member
	nodes   []status.Member
	levels  op.Levels
	ready   error
	counts  map[uint8]replica.Keys
	flushed []int
	asked   []ring.SlotRange // the slots of the last Count
}

func (f *fakeCluster) Ring() *ring.Ring       { return f.ring }
func (f *fakeCluster) Self() ring.Member      { return f.self }
func (f *fakeCluster) Nodes() []status.Member { return f.nodes }
func (f *fakeCluster) Ready() error           { return f.ready }

func (*fakeCluster) Ranked(r *ring.Ring, p ring.Partition) []uint16 { return r.ReplicaIndexes(p) }

func (*fakeCluster) AllowsProtocol(uint16) bool { return true }

func (f *fakeCluster) Expired() int64 { return 7 }

func (f *fakeCluster) Replication() (int, op.Levels) { return 3, f.levels }

func (f *fakeCluster) Flush(_ context.Context, db int) error {
	f.flushed = append(f.flushed, db)
	return nil
}

func (f *fakeCluster) Count(_ context.Context, q keyspace.Query) (replica.Keys, error) {
	db, slots := q.DB, q.Slots
	if f.ready != nil {
		return replica.Keys{}, op.ErrNoQuorum
	}
	if f.asked = slots; len(slots) == 1 && slots[0].First == slots[0].Last {
		return replica.Keys{Living: int64(slots[0].First)}, nil
	}
	return f.counts[db], nil
}

func (f *fakeCluster) CountAll(ctx context.Context, q keyspace.Query) (all []replica.Keys, err error) {
	for db := range uint8(16) {
		n, err := f.Count(ctx, keyspace.Query{DB: db, Slots: q.Slots})
		if err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	return all, nil
}

func (f *fakeCluster) Estimate(keyspace.Query) []replica.Keys {
	return []replica.Keys{2: {Living: 7}}
}

func (f *fakeCluster) KeyInfo(_ context.Context, _ uint8, key []byte) (status.Key, error) {
	slot := ring.SlotOf(key)
	p := f.ring.OfSlot(slot)
	info := status.Key{Slot: int(slot), Partition: int(p), Epoch: f.ring.Epoch}
	for i, id := range f.ring.Replicas(p) {
		m := f.ring.Member(id)
		role := "replica"
		if i == 0 {
			role = "primary"
		}
		info.Replicas = append(info.Replicas, status.Replica{ID: id, Name: m.Name, Addr: m.Client, DC: m.DC, Rack: m.Rack, Role: role, State: stateAlive})
	}
	return info, nil
}

// fakeConfig is a Config with a few mutable settings. They accept any value except "bad".
type fakeConfig struct {
	values  map[string]string
	runtime []string
}

func (f *fakeConfig) Get(pattern string) [][2]string {
	var out [][2]string
	for k, v := range f.values {
		if resp.Match([]byte(pattern), []byte(k)) {
			out = append(out, [2]string{k, v})
		}
	}
	return out
}

func (*fakeConfig) Translate(name, value string) ([][2]string, error) {
	return config.NewLive(config.Default()).Translate(name, value)
}

func (f *fakeConfig) Set(changes [][2]string) (at int, err error) {
	for i, change := range changes {
		if key := change[0]; !slices.Contains(f.runtime, key) {
			return i, errors.New(key + " is fixed while the node runs")
		} else if change[1] == "bad" {
			return i, errors.New(key + " is not good")
		}
	}
	for _, change := range changes {
		f.values[change[0]] = change[1]
	}
	return 0, nil
}

// fakeClients is a list of connections without sockets.
type fakeClients struct {
	list   []ClientInfo
	paused string // the arguments of the last Pause
}

func (f *fakeClients) List() []ClientInfo { return slices.Clone(f.list) }

func (f *fakeClients) Kill(id uint64) bool {
	n := len(f.list)
	f.list = slices.DeleteFunc(f.list, func(c ClientInfo) bool { return c.ID == id })
	return len(f.list) < n
}

func (f *fakeClients) Fence([]uint64) func() bool { return func() bool { return true } }

func (f *fakeClients) Pause(d time.Duration, all bool) { f.paused = fmt.Sprint(d, all) }

func (f *fakeClients) Feed(ring.NodeID) {}

func (f *fakeClients) Unpause() { f.paused = "" }

func (f *fakeClients) Count() (connected, blocked int) { return len(f.list), 1 }

// family is a client of a node that supports all commands.
type family struct {
	*fakeClient
	cluster   *fakeCluster
	config    *fakeConfig
	clients   *fakeClients
	passwords []string
	shutdown  []bool // the arguments of Shutdown
}

// newFamily returns a client of a cluster with some members. With 0 members the node is not in a
// ring yet.
func newFamily(t testing.TB, members int) *family {
	t.Helper()
	f := &family{fakeClient: newFakeClient(t)}
	f.cluster = &fakeCluster{fakeNode: f.node, counts: map[uint8]replica.Keys{},
		levels: op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}}
	f.cluster.self = testMember(1)
	if members > 0 {
		f.cluster.ring, f.cluster.nodes = testRing(t, members)
	} else {
		f.cluster.ready = op.ErrNotReady
	}
	f.config = &fakeConfig{
		values: map[string]string{"server.listen": "127.0.0.1:7001", "server.maxclients": "10000", "server.timeout": "1m30s",
			"server.requirepass": "", "server.protected_mode": "auto", "server.max_value": "512MiB", "storage.fsync": "never", "replication.w": "quorum",
			"cache.max_size": "0B", "cache.policy": "noeviction", "cache.evict_databases": "all"},
		runtime: []string{"cache.max_size", "server.maxclients", "server.timeout", "server.requirepass", "server.protected_mode", "replication.w"},
	}
	now := time.Now()
	f.session.Addr, f.session.LAddr = "127.0.0.1:5001", "127.0.0.1:7001"
	f.session.Created, f.session.LastActive, f.session.Authenticated = now, now, true
	f.clients = &fakeClients{list: []ClientInfo{
		{Session: *f.session},
		{Session: Session{ID: 2, Proto: 3, Addr: "127.0.0.1:5002", LAddr: "127.0.0.1:7001", Created: now.Add(-time.Hour), LastActive: now}},
		{Session: Session{ID: 3, Proto: 2, Addr: "127.0.0.1:5003", LAddr: "127.0.0.2:7001", Created: now, LastActive: now}, Blocked: true},
	}}
	f.env.Requests, f.env.Keys, f.env.Topology, f.env.Config, f.env.Clients = f.cluster, f.cluster, f.cluster, f.config, f.clients
	f.env.Passwords = func() []string { return f.passwords }
	f.env.Users = acl.NewUsers(f.env.Table.Catalog(), nil, f.env.Passwords)
	f.env.Shutdown = func(save bool) { f.shutdown = append(f.shutdown, save) }
	f.env.Encodings = new(Encodings)
	f.env.Info = Info{Version: "0.1.0", RunID: strings.Repeat("ab", 20), Started: now.Add(-100 * time.Second), Port: 7001, Dir: "/data"}
	return f
}

func testMember(i int) ring.Member {
	return ring.Member{ID: ring.NodeID(i), Incarnation: uint64(i), Name: fmt.Sprint("n", i), DC: "dc1", Rack: fmt.Sprint("r", i), Weight: 1,
		RPC: fmt.Sprintf("10.0.0.%d:7947", i), Gossip: fmt.Sprintf("10.0.0.%d:7946", i), Client: fmt.Sprintf("10.0.0.%d:6379", i)}
}

func testRing(t testing.TB, members int) (*ring.Ring, []status.Member) {
	t.Helper()
	var all []ring.Member
	for i := range members {
		all = append(all, testMember(i+1))
	}
	r, _, err := ring.Build(nil, all, ring.Options{ClusterID: testClusterID, ClusterName: "test", Partitions: 64, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	var nodes []status.Member
	for _, m := range all {
		nodes = append(nodes, status.Member{Member: m, State: stateAlive, Heartbeat: time.UnixMilli(testNow), Connected: true, Epoch: r.Epoch})
	}
	return r, nodes
}

// both runs one script in RESP2 and another in RESP3.
func both(t *testing.T, resp2, resp3 string) {
	t.Helper()
	for proto, script := range map[uint8]string{2: resp2, 3: resp3} {
		f := newFamily(t, 3)
		f.session.Proto = proto
		f.script(script)
	}
}

func (*fakeCluster) EndTurn() {}

func (*fakeClients) OldestRequest() time.Duration { return 0 }
func (*fakeClients) Census() Census               { return Census{} }
func (*fakeClients) LargestBuffers() (int, int)   { return 0, 0 }
func (*fakeClients) Unblock(uint64, bool) bool    { return false }
func (*fakeClients) IsAwaited(uint8, []byte) bool { return false }
func (*fakeClients) Take(c *Ctx, pop func(*Ctx))  { pop(c) }
