package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"kvstore/resp/client"
	"kvstore/server/migrate/group"
)

// members is an address of each node of a cluster.
type members []client.Address

// findMembers returns the members of which a node knows. Each must answer at its own address, or at the given one.
func (t *target) findMembers(ctx context.Context, c *client.Conn) (all members, err error) {
	info, err := c.Info("ring")
	for _, node := range membersOf(info) {
		candidates, why := members{t.address.At(property(node, "addr")), t.address}, error(nil)
		at := slices.IndexFunc(candidates, func(a client.Address) bool {
			info, err := infoOf(ctx, a, "server")
			why = cmp.Or(why, err)
			return info["node_id"] == property(node, "id")
		})
		if at < 0 {
			return nil, waitingFor(fmt.Sprintf("%s to answer at %s: %v", property(node, "name"), candidates[0], cmp.Or(why, errors.New("another server does"))))
		}
		all = append(all, candidates[at])
	}
	return all, err
}

// pause holds the writes of all clients. The caller must release the pause after an error too.
func (all members) pause(ctx context.Context, p *group.Pause) error {
	var nodes []group.Survey
	for _, a := range all {
		nodes = append(nodes, group.Survey{Master: group.Server{Host: a.Host}})
	}
	return p.Begin(ctx, all[0], nodes, false)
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
		err = poll(ctx, "the end of the scripts at "+all[i].Host, func() (bool, error) {
			info, err := infoOf(ctx, all[i], "stats")
			return info["running_scripts"] == "0", err
		})
	}
	return err
}

// awaitNotices waits until a tracker has the notices that all nodes have sent. A node announces a subscription behind
// its earlier notices, so this subscribes at each. The confirmation of one subscription would not suffice: it does
// not wait for a slow node.
func (all members) awaitNotices(ctx context.Context, t *tracker) error {
	channel := "kvstore:export:" + rand.Text()
	for _, a := range all {
		c, err := client.Dial(ctx, a)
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
	for _, a := range all {
		c, err := client.Dial(ctx, a)
		if err == nil {
			var r client.Reply
			if r, err = c.Do("INFO", "server", "commandstats"); err == nil {
				nodes = append(nodes, statistics{r.Fields()["run_id"], callsOf(r)})
			}
			c.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ENOENT) {
			failed = cmp.Or(failed, err)
		}
	}
	return nodes, failed
}
