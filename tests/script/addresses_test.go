package script

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// forward publishes a port at another address, as a container engine does, and counts the
// connections.
func forward(t *testing.T, to string) (at string, count *atomic.Int64) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	count = new(atomic.Int64)
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				in.Close()
				continue
			}
			count.Add(1)
			for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
				go func() {
					_, _ = io.Copy(pair[0], pair[1])
					pair[0].Close()
				}()
			}
		}
	}()
	return l.Addr().String(), count
}

// TestAnnouncedAddresses checks nodes that listen on all interfaces but are reached at other
// addresses. They must form a cluster over the announced addresses, and must redirect clients to
// them.
func TestAnnouncedAddresses(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var nodes []*process.Node
	var published []*atomic.Int64
	for _, name := range []string{"n1", "n2"} {
		n := process.New(t, name, process.RedisCluster, "replication.n=1")
		everywhere := func(addr string) string { return strings.Replace(addr, "127.0.0.1", "0.0.0.0", 1) }
		rpc, count := forward(t, n.RPC)
		published = append(published, count)
		n.Settings = append(n.Settings, "server.listen="+everywhere(n.Client)+",[::1]:"+port(n.Client), "cluster.gossip="+everywhere(n.Gossip),
			"cluster.rpc="+everywhere(n.RPC), "cluster.announce_rpc="+rpc, "cluster.announce_gossip=127.0.0.2", "server.announce=127.0.0.3")
		if len(nodes) > 0 {
			n.Settings = append(n.Settings, "cluster.join=127.0.0.2:"+port(nodes[0].Gossip))
		}
		nodes = append(nodes, n.Start())
	}
	process.AwaitAll(t, nodes)
	for i, n := range nodes {
		if published[i].Load() == 0 {
			t.Errorf("no connection used the announced address of %s", n.Name)
		}
	}
	response, err := http.Get("http://" + nodes[0].Admin + "/v1/nodes")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var list struct {
		Nodes []struct{ Name, Address, Gossip string }
	}
	if err := json.NewDecoder(response.Body).Decode(&list); err != nil {
		t.Fatal(err)
	}
	for _, seen := range list.Nodes {
		if !strings.HasPrefix(seen.Address, "127.0.0.3:") || !strings.HasPrefix(seen.Gossip, "127.0.0.2:") {
			t.Errorf("%+v does not contain the announced addresses", seen)
		}
	}
	c := process.Dial(t, "[::1]:"+port(nodes[0].Client))
	process.Await(t, func() bool {
		for i := range 32 {
			if strings.Contains(c.Do("GET", "key:"+strconv.Itoa(i)), " 127.0.0.3:"+port(nodes[1].Client)) {
				return true
			}
		}
		return false
	}, func() string { return "no key is moved to the announced address: " + c.Do("GET", "a") })
}

func port(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }
