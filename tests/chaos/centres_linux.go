package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore/tests/lab"
)

const (
	// perCentre is the number of nodes of each data centre, and of replicas of each key there.
	perCentre = 3
	// linkDelay is the one-way delay between the data centres.
	linkDelay = 20 * time.Millisecond
	// partitions is small, because comparing a partition takes several round trips over the link.
	partitions = 32
)

// centres is a cluster in two data centres with a slow link between them.
type centres struct {
	*world
	east, west []*lab.Node

	cuts, losses int
}

// foundCentres starts a cluster in two data centres.
func foundCentres(ctx context.Context, w *world) (*centres, error) {
	c := &centres{world: w}
	w.normal = func() { c.link(lab.Rule{Delay: linkDelay}) }
	var all []*lab.Node
	for i := range 2 * perCentre {
		h, err := w.net.Add()
		if err != nil {
			return nil, err
		}
		dc, into := "east", &c.east
		if i >= perCentre {
			dc, into = "west", &c.west
		}
		n := lab.NewNode(h, w.program, w.dir, fmt.Sprintf("%c%d", dc[0], i%perCentre+1), all,
			append(smallMemory(), dynamo, "node.dc="+dc, "cluster.partitions="+strconv.Itoa(partitions), fmt.Sprintf("replication.per_dc=east=%d,west=%d", perCentre, perCentre), "replication.r=local_quorum", "replication.w=local_quorum")...)
		*into = append(*into, n)
		all = append(all, n)
	}
	w.setNodes(all)
	w.normal()
	for _, n := range all {
		if err := n.Start(); err != nil {
			return nil, err
		}
	}
	w.start = time.Now()
	return c, lab.AwaitWhole(ctx, all)
}

// link sets the rule for the link between the data centres.
func (c *centres) link(r lab.Rule) {
	for _, e := range c.east {
		for _, w := range c.west {
			c.net.Both(e.Host, w.Host, r)
		}
	}
}

// awaitLost waits until the nodes of one data centre consider those of the other dead.
func (c *centres) awaitLost(by, lost []*lab.Node) error {
	ctx, cancel := eventContext()
	defer cancel()
	for _, n := range by {
		for _, other := range lost {
			if err := n.Await(ctx, "it considers "+other.Name+" dead", func() bool { return n.Lost(other.Name) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// cutLink interrupts the link for some time.
func (c *centres) cutLink(how time.Duration) error {
	c.cuts++
	c.log("the link is cut")
	c.link(lab.Rule{Cut: true})
	if err := errors.Join(c.awaitLost(c.east, c.west), c.awaitLost(c.west, c.east)); err != nil {
		return err
	}
	c.log("each side considers the other dead")
	if err := errors.Join(c.checkEachQuorumFails(c.east[0]), c.checkEachQuorumFails(c.west[0])); err != nil {
		return err
	}
	time.Sleep(how)
	c.normal()
	c.log("the link is back")
	return c.awaitWhole()
}

// killWest kills all nodes in the west, and restarts them after some time.
func (c *centres) killWest(how time.Duration) error {
	c.losses++
	c.log("kill -9 of the whole west")
	var wg sync.WaitGroup
	for _, n := range c.west {
		c.setDown(n, true)
		wg.Go(n.Kill)
	}
	wg.Wait()
	if err := errors.Join(c.awaitLost(c.east, c.west), c.checkEachQuorumFails(c.east[0])); err != nil {
		return err
	}
	time.Sleep(how)
	for _, n := range c.west {
		c.setDown(n, false)
		if err := n.Start(); err != nil {
			return err
		}
	}
	c.log("the west is started")
	return c.awaitWhole()
}

func (c *centres) awaitWhole() error {
	ctx, cancel := eventContext()
	defer cancel()
	err := lab.AwaitWhole(ctx, c.currentNodes())
	c.log("the nodes are connected")
	return err
}

// checkEachQuorumFails checks that an isolated data centre rejects each_quorum operations with an
// error that states the reason.
func (c *centres) checkEachQuorumFails(n *lab.Node) error {
	conn, err := lab.Dial(n.Client, lab.Patience)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, command := range [][]string{{"set", "both", "x"}, {"get", "both"}} {
		reply, err := conn.Do(lab.Patience, append([]string{"quorum", "call", "each_quorum", "each_quorum"}, command...)...)
		if err != nil {
			return err
		}
		if c.log("each_quorum %s at %s: %s", command[0], n.Name, reply.Text); !reply.Is("NOQUORUM") {
			return fmt.Errorf("%s answers a %s at each_quorum with %q while the other data centre is unreachable", n.Name, command[0], reply.Text)
		}
	}
	return nil
}

// traffic is the use of the link by a number of writes.
type traffic struct {
	writes, size   int
	there, back    int64 // bytes from east to west, and from west to east
	passed, direct int64 // objects that a relay passed on in the other data centre, and objects sent over the link in addition
}

// measure writes through the east while no other client is active. It waits for all replicas, so
// that all traffic is complete when it returns.
func (c *centres) measure(writes, size int) (m traffic, err error) {
	conn, err := lab.Dial(c.east[0].Client, lab.Patience)
	if err != nil {
		return m, err
	}
	defer conn.Close()
	m.writes, m.size = writes, size
	value := make([]byte, size)
	for i := range value {
		value[i] = byte(rand.Uint32()) // random bytes, which cannot be compressed
	}
	before := [...]int64{c.sent(c.east, c.west), c.sent(c.west, c.east), c.metric("kvstore_relayed_total"), c.metric("kvstore_unrelayed_total")}
	for i := range writes {
		reply, err := conn.Do(lab.Patience, "quorum", "call", "-", "all", "set", fmt.Sprintf("measured:%d", i), string(value))
		if err != nil || reply.Error {
			return m, errors.Join(err, errors.New(reply.Text))
		}
	}
	m.there, m.back = c.sent(c.east, c.west)-before[0], c.sent(c.west, c.east)-before[1]
	m.passed, m.direct = c.metric("kvstore_relayed_total")-before[2], c.metric("kvstore_unrelayed_total")-before[3]
	return m, nil
}

// sent returns the number of bytes that some nodes have sent to others.
func (c *centres) sent(from, to []*lab.Node) (sum int64) {
	for _, f := range from {
		for _, t := range to {
			sum += c.net.Sent(f.Host, t.Host)
		}
	}
	return sum
}

// metric returns the sum of a metric over all nodes that answer.
func (c *centres) metric(name string) (sum int64) {
	for _, n := range c.currentNodes() {
		response, err := http.Get("http://" + n.Admin + "/metrics")
		if err != nil {
			continue
		}
		text, _ := io.ReadAll(response.Body) // an incomplete response counts as far as it goes
		response.Body.Close()
		for line := range strings.Lines(string(text)) {
			if value, found := strings.CutPrefix(strings.TrimSpace(line), name+" "); found {
				number, _ := strconv.ParseFloat(value, 64)
				sum += int64(number)
			}
		}
	}
	return sum
}

// repair runs kvstore repair, which compares all replicas, and returns its output.
func (c *centres) repair() (string, error) {
	ctx, cancel := eventContext()
	defer cancel()
	cmd := exec.CommandContext(ctx, c.program, "repair", "--admin.listen="+c.east[0].Admin)
	cmd.Dir = c.dir
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
}
