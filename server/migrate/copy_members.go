package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"kvstore/resp/client"
	"kvstore/server/migrate/group"
)

// member is a node of a cluster.
type member struct {
	id, name string
	address  client.Address
	// isBalanced says that the address is the given one, and not the node's own. It may lead to other nodes too.
	isBalanced bool
}

func (m member) dial(ctx context.Context) (*client.Conn, error) {
	if m.isBalanced {
		return dialServer(ctx, m.address, "node_id", m.id)
	}
	return client.Dial(ctx, m.address)
}

func (m member) ask(ctx context.Context, args ...string) (client.Reply, error) {
	c, err := m.dial(ctx)
	if err != nil {
		return client.Reply{}, err
	}
	defer c.Close()
	return c.Do(args...)
}

// hasStopped reports whether an error of ask shows that clients no longer reach the node. A load balancer without
// servers accepts a connection, and closes it.
func (m member) hasStopped(err error) bool {
	signs := []error{syscall.ECONNREFUSED, syscall.ENOENT}
	if m.isBalanced {
		signs = append(signs, errOtherServer, io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET)
	}
	return slices.ContainsFunc(signs, func(sign error) bool { return errors.Is(err, sign) })
}

// members are all nodes of a cluster.
type members []member

// findMembers returns the members of which a node knows. Each must answer at its own address, or at the given one.
func (t *target) findMembers(ctx context.Context, c *client.Conn) (all members, err error) {
	info, err := c.Info("ring")
	if err != nil {
		return nil, err
	}
	nodes := membersOf(info)
	all, errs := make(members, len(nodes)), make([]error, len(nodes))
	var looking sync.WaitGroup
	for i, node := range nodes { // an address that cannot be reached takes seconds
		all[i] = member{id: property(node, "id"), name: property(node, "name"), address: t.address.At(property(node, "addr"))}
		looking.Go(func() {
			r, err := all[i].ask(ctx, "INFO", "server")
			if r.Fields()["node_id"] != all[i].id {
				errs[i] = cmp.Or(err, errOtherServer)
			}
		})
	}
	looking.Wait()
	for i, m := range all {
		if errs[i] == nil {
			continue
		}
		all[i].address, all[i].isBalanced = t.address, true
		if _, err := all[i].ask(ctx, "INFO", "server"); err != nil {
			return nil, waitingFor(fmt.Sprintf("%s to answer at %s: %v", m.name, m.address, errs[i]))
		}
	}
	return all, nil
}

// pause holds the writes of all clients. The caller must release the pause after an error too.
func (all members) pause(ctx context.Context, p *group.Pause) error {
	var nodes []group.Survey
	byName := map[string]member{}
	for _, m := range all {
		nodes, byName[m.name] = append(nodes, group.Survey{Master: group.Server{Host: m.name}}), m
	}
	return p.Begin(ctx, func(ctx context.Context, name string) (*client.Conn, error) { return byName[name].dial(ctx) }, nodes, false)
}

// poll repeats a question until its answer is yes.
func poll(ctx context.Context, what string, question func() (bool, error)) error {
	for giveUp := time.Now().Add(blindFor); time.Now().Before(giveUp); {
		if yes, err := question(); yes || err != nil {
			return err
		}
		if err := sleep(ctx, statusInterval/10); err != nil {
			return err
		}
	}
	return waitingFor(what)
}

// waitingFor returns an error that passes, and that costs no connection.
func waitingFor(what string) error { return client.Error("TRYAGAIN waiting for " + what) }

// awaitScripts waits until each node has been without a running script. A pause does not stop those.
func (all members) awaitScripts(ctx context.Context) (err error) {
	for i := 0; i < len(all) && err == nil; i++ {
		err = poll(ctx, "the end of the scripts at "+all[i].name, func() (bool, error) {
			r, err := all[i].ask(ctx, "INFO", "stats")
			return r.Fields()["running_scripts"] == "0", err
		})
	}
	return err
}

// awaitNotices waits until a tracker has the notices that all nodes have sent. A node announces a subscription behind
// its earlier notices, so this subscribes at each. The confirmation of one subscription would not suffice: it does
// not wait for a slow node.
func (all members) awaitNotices(ctx context.Context, t *tracker) error {
	channel := "kvstore:export:" + rand.Text()
	for _, m := range all {
		c, err := m.dial(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.Do("SUBSCRIBE", channel); err != nil {
			return err
		}
	}
	err := poll(ctx, "the notices of all nodes", func() (bool, error) {
		r, err := t.Do("PUBSUB", "NUMSUB", channel)
		return r.Item(1).Int == int64(len(all)), err
	})
	if err != nil {
		return err
	}
	return t.awaitNotices()
}

// statistics returns the calls that the running nodes have counted.
func (all members) statistics(ctx context.Context) (nodes []statistics, failed error) {
	for _, m := range all {
		if r, err := m.ask(ctx, "INFO", "server", "commandstats"); err == nil {
			nodes = append(nodes, statistics{r.Fields()["run_id"], callsOf(r)})
		} else if !m.hasStopped(err) {
			failed = cmp.Or(failed, err)
		}
	}
	return nodes, failed
}
