package node

import (
	"errors"
	"testing"

	"github.com/rs/zerolog"

	"kvstore/cluster/member"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

func TestFirstNodeWithANewDiskFoundsNoSecondCluster(t *testing.T) {
	t.Parallel()
	options := func(name, addr string, join ...string) Options {
		return Options{
			Dir: "data", Storage: storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()}, Name: name, Gossip: "127.0.0.1:0",
			RPC: addr, Client: "127.0.0.1:2", Join: join, Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
		}
	}
	first, err := Open(options("first", "127.0.0.1:0"))
	if err != nil {
		t.Fatal(err)
	}
	second, err := Open(options("second", "127.0.0.1:0", first.Members.Gossip().Self().Gossip))
	if err != nil {
		t.Fatal(err)
	}
	defer second.Shutdown(t.Context())
	soon(t, "the second node to join", func() bool { return second.Ready() == nil })
	again := options("first", first.rpc.Addr().String())
	again.ListenFirst = 30 * rpc.RedialWithin // the first call ends it
	if err := first.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n, err := Open(again); !errors.Is(err, member.ErrExpected) {
		t.Errorf("the start: %v", err)
		if err == nil {
			_ = n.Shutdown(t.Context())
		}
	}
}
