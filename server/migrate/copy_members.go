package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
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

// backWatch looks for writes to kvstore after the cut-over. Notices alone do not show one, because keys go on
// expiring. So it counts the commands of the nodes, and takes only the names from the notices.
type backWatch struct {
	members
	writes  []string                    // the names of the commands that write
	before  map[string]map[string]int64 // the calls of each process at the cut-over
	noticed *notices
}

func (c *copier) beginWatch(ctx context.Context, all members) (*backWatch, error) {
	w := &backWatch{members: all, before: map[string]map[string]int64{}, noticed: &c.noticed}
	nodes, err := all.statistics(ctx)
	for _, node := range nodes {
		w.before[node.process] = node.calls
	}
	return w, cmp.Or(err, c.kvstore.Each(func(name []byte) { w.writes = append(w.writes, string(name)) }, "COMMAND", "LIST", "FILTERBY", "ACLCAT", "write"))
}

// look counts the writes since the cut-over by command.
func (w *backWatch) look(ctx context.Context) (late map[string]int64, running int, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), blindFor)
	defer cancel()
	nodes, err := w.statistics(ctx)
	late = map[string]int64{}
	for _, node := range nodes {
		for _, name := range w.writes {
			if n := node.calls[name] - w.before[node.process][name]; n > 0 {
				late[strings.ToUpper(name)] += n
			}
		}
	}
	return late, len(nodes), err
}

// run watches until a write comes, ctx ends, or all nodes have stopped.
func (w *backWatch) run(ctx context.Context, notes io.Writer, dir directory) error {
	var names []string
	for sighted := time.Now(); ; {
		interrupted := sleep(ctx, 2*statusInterval) != nil
		earlier := names
		names, _, _ = w.noticed.take()
		late, running, err := w.look(ctx)
		switch {
		case len(late) > 0:
			names = append(names, earlier...)
			_ = poll(ctx, "a notice", func() (bool, error) { // a command is counted before it, and may change nothing
				err := sleep(ctx, retryPause)
				later, _, _ := w.noticed.take()
				names = append(names, later...)
				return len(names) > 0, err
			})
			return lateCalls(late, names)
		case err != nil && (interrupted || time.Since(sighted) > blindFor):
			return lostSight(err)
		case err != nil:
			continue
		case running == 0:
			fmt.Fprintf(notes, "the export is complete; %s can be deleted\n", dir)
			return nil
		case interrupted:
			fmt.Fprintf(notes, "the export has seen no write since the cut-over, and watches no longer; stop all nodes, then delete %s\n", dir)
			return nil
		}
		sighted = time.Now()
	}
}

func lateCalls(calls map[string]int64, names []string) error {
	var keys examples
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		keys.add(key{name: name})
	}
	return fmt.Errorf("kvstore has taken writes after the cut-over, which Redis lacks: %s. Keys that have just changed or expired: %s\n"+
		"point all clients at Redis, and repeat these writes there", strings.Join(slices.Sorted(maps.Keys(calls)), ", "), cmp.Or(keys.String(), "none"))
}
