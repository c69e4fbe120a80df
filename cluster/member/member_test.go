package member

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/gossip/reach"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/vclock/hlc"
	"kvstore/config/profile"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// lone is a Member without gossip, and without data or requests that follow it.
type lone struct {
	*Member
	Options
	stop func()
}

func (*lone) Appoint(_, _ *ring.Ring) error      { return nil }
func (n *lone) Follow(_, r *ring.Ring) error     { n.View.Store(r); return nil }
func (*lone) Move()                              {}
func (*lone) Abandon() error                     { return nil }
func (*lone) IsDispensable(*ring.Ring) bool      { return true }
func (*lone) ReachOf(ring.NodeID) quorum.Reach   { return quorum.Unknown }
func (*lone) SetReach(ring.NodeID, quorum.Reach) {}
func (*lone) SetStarting(bool)                   {}
func (*lone) Heartbeat()                         {}
func (*lone) Pauses() uint64                     { return 0 }
func (*lone) SetUnfilled(ring.NodeID, bool)      {}
func (*lone) SetBehind(bool)                     {}
func (*lone) HasGaps() bool                      { return false }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openOn opens a member on a disk that may have the directory of an earlier one.
func openOn(t *testing.T, disk vfs.FS) *lone {
	t.Helper()
	db, err := storage.Open("data", storage.Options{FS: disk, Logger: zerolog.Nop()})
	must(t, err)
	n := &lone{Options: Options{
		Self:         gossip.Meta{Name: "alone", DC: "dc1", Rack: "rack1", Weight: 1, Client: "127.0.0.1:1", Gossip: "127.0.0.1:2"},
		AdmitProfile: func(profile.Profile) error { return nil },
		Founding:     func() error { return nil },
		Ring:         ring.Options{ClusterName: "kvstore", Partitions: 16, N: 3}, Secrets: func() [][]byte { return [][]byte{nil} },
		Dir: datadir.Dir{FS: disk, Path: "data"}, ID: &datadir.Identity{Node: 50, Incarnation: 1}, View: NewView(), Began: time.Now(), Now: time.Now,
		Clock: hlc.New(hlc.Options{}), Store: engine.Store{DB: db}, Work: work.NewGroup(func() {}), Logger: zerolog.Nop(),
	}}
	n.Replica = replica.New(n.Store, replica.Options{})
	n.Calls = call.New(call.Options{Self: n.ID.Node, Clock: n.Clock, Ring: n.View.Load, Name: n.View.Name, EndTurn: func() {}, Work: n.Work})
	n.Reach = reach.New(reach.Options{
		Self: n.ID.Node, Ring: n.View.Load, Tracker: gossip.NewTracker(), Connected: n.Calls.Connected,
		Name: n.View.Name, Alive: func(ring.NodeID) {}, Ping: func(ring.NodeID) {}, Work: n.Work, Logger: n.Logger,
	})
	n.Reach.SetRequests(n)
	known, err := n.View.Open(n.Dir, n.ID.Node, "kvstore", &n.Logger)
	must(t, err)
	n.Member, err = Open(n.Options, Found{Ring: known, Filled: known == nil})
	must(t, err)
	n.View.Store(known)
	must(t, errors.Join(n.Resume(n), n.ResumeFreeze()))
	o := n.TransportOptions()
	o.Listen, o.Handler = "127.0.0.1:0", new(rpctest.Recorder)
	transport, err := rpc.New(o)
	must(t, err)
	n.Calls.SetTransport(transport)
	n.SetTransport(transport, "127.0.0.1:3")
	n.Work.Go(n.freeze.run)
	n.stop = sync.OnceFunc(func() {
		n.Work.Cancel()
		n.Leave(0)
		n.Work.Wait()
		n.Replica.Close()
		must(t, errors.Join(transport.Close(), db.Close()))
	})
	t.Cleanup(n.stop)
	return n
}

// openAlone opens a member that has founded a cluster by itself.
func openAlone(t *testing.T) *lone {
	t.Helper()
	n := openOn(t, vfs.NewMem())
	must(t, n.founder.alone())
	return n
}

// withAnother returns the ring after n's, with one more member.
func withAnother(t *testing.T, n *lone) *ring.Ring {
	t.Helper()
	r, m := n.View.Load(), n.Member.Self()
	m.ID, m.Name = m.ID+1, "another"
	next, _, err := ring.Build(r, append(slices.Clone(r.Members), m), ring.Options{})
	must(t, err)
	return next
}

// soon polls for facts that no event reports.
func soon(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}
