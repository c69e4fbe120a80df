package config

import (
	"cmp"
	"net"

	"kvstore/resp/listen"
)

// Addresses are the addresses that a node announces, each HOST:PORT.
type Addresses struct {
	Client, Gossip, RPC string
}

// Announced returns the addresses to announce. Each host is the first that is specific among these:
// the announce setting, the first listen address, and the host of cluster.rpc or else of
// cluster.gossip. If all of them mean all interfaces, it is the result of machine, the address of
// this machine.
func (c *Config) Announced(machine func() string) Addresses {
	rpc := newEndpoint(c.Cluster.AnnounceRPC, c.Cluster.RPC)
	gossip := newEndpoint(c.Cluster.AnnounceGossip, c.Cluster.Gossip)
	client := newEndpoint(c.Server.Announce, cmp.Or(c.Server.Listen, ":0"))
	if rpc.host == "" {
		rpc.host = gossip.host
	}
	if rpc.host == "" {
		rpc.host = machine()
	}
	return Addresses{Client: client.address(rpc.host), Gossip: gossip.address(rpc.host), RPC: rpc.address("")}
}

// AnnouncedSentinel returns the address of sentinel.listen, and the one that it names as a master. client is
// that of Announced.
func (c *Config) AnnouncedSentinel(client string) (sentinel, master string) {
	clientHost, _, _ := net.SplitHostPort(client)
	host, port := splitAnnounced(c.Server.Announce)
	sentinel, master = newEndpoint(host, c.Sentinel.Listen).address(clientHost), client
	if c.Server.ListenSingle != "" && (port == "" || c.Server.Routing == "redirect") { // behind NAT only the announced port is known
		master = newEndpoint(host, c.Server.ListenSingle).address(clientHost)
	}
	return sentinel, master
}

// endpoint is the announced address of a listener. host is empty if no setting specifies one.
type endpoint struct{ host, port string }

func newEndpoint(announced, listened string) endpoint {
	host, port, _ := net.SplitHostPort(listen.Split(listened)[0]) // config has checked it
	if listen.IsWildcard(host) {
		host = ""
	}
	otherHost, otherPort := splitAnnounced(announced)
	return endpoint{cmp.Or(otherHost, host), cmp.Or(otherPort, port)}
}

func (p endpoint) address(host string) string {
	if p.host != "" {
		host = p.host
	}
	return net.JoinHostPort(host, p.port)
}
