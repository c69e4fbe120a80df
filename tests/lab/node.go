package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// These ports are the same on every host.
const (
	clientPort = "6379"
	gossipPort = "7946"
	rpcPort    = "7947"
	adminPort  = "9121"
)

// Node is a kvstore process.
type Node struct {
	Server
	Client string // address for clients
	Admin  string // address of the admin interface
}

// web has a short timeout, because an unreachable node does not answer.
var web = http.Client{Timeout: time.Second}

// NewNode prepares a node on a host. It joins others, or founds a cluster if there are none. Its
// directory is dir/name.
func NewNode(h *Host, program, dir, name string, others []*Node, settings ...string) *Node {
	node := &Node{Client: h.IP + ":" + clientPort, Admin: h.IP + ":" + adminPort}
	node.Name, node.Host, node.Dir = name, h, filepath.Join(dir, name)
	own := []string{"server.protected_mode=no"}
	if len(others) > 0 {
		var seeds []string
		for _, o := range others {
			seeds = append(seeds, o.Host.IP+":"+gossipPort)
		}
		own = append(own, "cluster.join="+strings.Join(seeds, ","))
	}
	node.Configure(program, h.IP+":"+gossipPort, h.IP+":"+rpcPort, append(own, settings...)...)
	return node
}

// Configure sets the command of a node that has its name, directory and addresses. Settings have the
// form section.key=value.
func (n *Node) Configure(program, gossip, rpc string, settings ...string) {
	n.Command = []string{program, "server", "--node.name=" + n.Name, "--server.listen=" + n.Client, "--admin.listen=" + n.Admin,
		"--cluster.gossip=" + gossip, "--cluster.rpc=" + rpc, "--storage.dir=" + filepath.Join(n.Dir, "data")}
	for _, s := range settings {
		n.Command = append(n.Command, "--"+s)
	}
}

// IsReady reports whether the node takes requests.
func (n *Node) IsReady() bool {
	response, err := web.Get("http://" + n.Admin + "/readyz")
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// AwaitReady waits until the node takes requests.
func (n *Node) AwaitReady(ctx context.Context) error { return n.Await(ctx, "it serves", n.IsReady) }

// CheckWhole returns the epoch of the node's ring. It fails unless so many members are alive and
// connected.
func (n *Node) CheckWhole(members int) (epoch int, err error) {
	list, err := n.list()
	if err == nil && list.countUsable() != members {
		err = fmt.Errorf("%s sees %+v", n.Name, list)
	}
	return list.Epoch, err
}

// AwaitWhole waits until each of the nodes has a ring with all of them as members, and is connected
// to all others.
func AwaitWhole(ctx context.Context, nodes []*Node) error {
	for _, n := range nodes {
		var last error
		err := n.Await(ctx, "it sees all nodes", func() bool {
			_, last = n.CheckWhole(len(nodes))
			return last == nil
		})
		if err != nil {
			return fmt.Errorf("%w; %w", err, last)
		}
	}
	return nil
}

// nodeList is the part of a node's /v1/nodes response that is needed here.
type nodeList struct {
	Self  string
	Ready bool
	Epoch int
	Nodes []nodeSeen
}

// nodeSeen is a node as another node sees it.
type nodeSeen struct {
	ID, Name, State   string
	Member, Connected bool
	Hints             int64 // hints that the responding node holds for it
}

// countUsable counts the members that can take requests.
func (l *nodeList) countUsable() (count int) {
	for _, n := range l.Nodes {
		if n.State == "alive" && n.Member && (n.Connected || n.ID == l.Self) {
			count++
		}
	}
	return count
}

// Sees reports whether the node knows another node by name.
func (n *Node) Sees(name string) bool {
	list, err := n.list()
	return err == nil && slices.ContainsFunc(list.Nodes, func(o nodeSeen) bool { return o.Name == name })
}

// Lost reports whether the node considers another node dead.
func (n *Node) Lost(name string) bool {
	list, err := n.list()
	return err == nil && slices.ContainsFunc(list.Nodes, func(o nodeSeen) bool { return o.Name == name && o.State == "dead" })
}

// AwaitHanded waits until no node holds a hint.
func AwaitHanded(ctx context.Context, nodes []*Node) error {
	for _, n := range nodes {
		what := ""
		err := n.Await(ctx, "it has handed its hints over", func() bool {
			list, err := n.list()
			if what = fmt.Sprintf("%+v", list); err != nil {
				return false
			}
			for _, other := range list.Nodes {
				if other.Hints > 0 {
					return false
				}
			}
			return true
		})
		if err != nil {
			return fmt.Errorf("%w; it says %s", err, what)
		}
	}
	return nil
}

func (n *Node) list() (list nodeList, err error) {
	response, err := web.Get("http://" + n.Admin + "/v1/nodes")
	if err != nil {
		return list, fmt.Errorf("ask %s for its nodes: %w", n.Name, err)
	}
	defer response.Body.Close()
	return list, json.NewDecoder(response.Body).Decode(&list)
}

// Addresses returns the client addresses of the nodes.
func Addresses(nodes []*Node) []string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Client)
	}
	return slices.Clip(all)
}
