package group

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/resp/client"
)

// helloChannel is the channel of a Redis in which its Sentinels say every two seconds where the master is.
const helloChannel = "__sentinel__:hello"

// Sentinels are the Sentinels of one master.
type Sentinels struct {
	Name string // of the master
	dial Dialer

	mu    sync.Mutex
	hosts []string // first the one that has answered last
}

// OpenSentinels asks a Sentinel for the others. name may be "" if it watches one master.
func OpenSentinels(ctx context.Context, a client.Address, name string) (*Sentinels, error) {
	dial := Login(a)
	masters, err := dial.ask(ctx, a.Host, "SENTINEL", "MASTERS")
	var names []string
	for _, m := range masters.Items {
		names = append(names, string(m.Field("name").Text))
	}
	switch slices.Sort(names); {
	case err != nil:
		return nil, err
	case len(names) == 0:
		return nil, errors.New("this Sentinel watches no master")
	case name == "" && len(names) == 1:
		name = names[0]
	case !slices.Contains(names, name):
		return nil, fmt.Errorf("this Sentinel watches %s; name one with --master", strings.Join(names, ", "))
	}
	s := &Sentinels{Name: name, dial: dial, hosts: []string{a.Host}}
	others, _ := dial.ask(ctx, a.Host, "SENTINEL", "SENTINELS", name) // one is enough
	for _, other := range others.Items {
		s.hosts = append(s.hosts, net.JoinHostPort(string(other.Field("ip").Text), string(other.Field("port").Text)))
	}
	return s, nil
}

// Master returns the address of the master, or "" if no Sentinel names one. s may be nil.
func (s *Sentinels) Master(ctx context.Context) string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	hosts := s.hosts
	s.mu.Unlock()
	for i, host := range hosts {
		if r, _ := s.dial.ask(ctx, host, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.Name); len(r.Items) == 2 {
			s.mu.Lock()
			s.hosts = slices.Concat(hosts[i:], hosts[:i])
			s.mu.Unlock()
			return net.JoinHostPort(string(r.Item(0).Text), string(r.Item(1).Text))
		}
	}
	return ""
}

// hasSentinel reports whether a Sentinel is connected to the master, and remembers that.
func (g *Group) hasSentinel(ctx context.Context, master string) bool {
	if r, _ := g.dial.ask(ctx, master, "PUBSUB", "NUMSUB", helloChannel); r.Item(1).Int == 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watchedAt = time.Now()
	return true
}

// wasWatched reports whether a Sentinel was at the master a short time ago. The caller holds mu.
func (g *Group) wasWatched() bool { return time.Since(g.watchedAt) < 2*patience }

// NoticeSentinels reports whether Sentinels watch a master. It listens to one, so that the next Survey includes
// a replica that they have promoted before the group knew it.
func (g *Group) NoticeSentinels(ctx context.Context, master string) bool {
	if g.sentinels.Master(ctx) != "" {
		return true
	}
	if !g.hasSentinel(ctx, master) { // they leave it for a moment in a failover
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.wasWatched()
	}
	_ = g.dial.talk(ctx, master, func(c *client.Conn) error { // without this right the known members count
		r, err := c.Do("SUBSCRIBE", helloChannel)
		if err == nil {
			r, err = c.Reply()
		}
		const hostAt, portAt = 5, 6
		if hello := strings.Split(string(r.Item(2).Text), ","); len(hello) > portAt {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.member(net.JoinHostPort(hello[hostAt], hello[portAt]))
		}
		return err
	})
	return true
}

// unblockSentinels closes the connections of Sentinels that wait in a pause. The pause holds their PUBLISH, and
// so the PING behind it, and they would take the server for dead. A new connection begins with PING.
func unblockSentinels(c *client.Conn) error {
	r, err := c.Do("CLIENT", "LIST", "TYPE", "normal")
	for line := range strings.Lines(string(r.Text)) {
		if !strings.Contains(line, " name=sentinel-") {
			continue
		}
		if of := properties(line, " "); strings.HasSuffix(of["name"], "-cmd") && strings.Contains(of["flags"], "b") {
			_, err = c.Do("CLIENT", "KILL", "ID", of["id"])
		}
	}
	return err
}
