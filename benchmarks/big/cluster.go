//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// life is a cluster that goes through failures and changes.
type life struct {
	*bench
	*harness.Kvstore
	d *dataset
	// operations are what the clients send in turns.
	operations []operation
}

var keysDiffered = regexp.MustCompile(`\S+ keys? differed`)

func (b *bench) cluster(ctx context.Context) error {
	k, err := b.start(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { b.remove(k.Servers()...) }()
	d := b.newDataset(lab.Addresses(k.Nodes[:2])...)
	l := life{b, k, d, []operation{d.get, d.get, d.get, d.set}}
	if b.isTerabyte {
		return l.fill(ctx)
	}
	if err := b.load(ctx, l.d, k.Servers()...); err != nil {
		return err
	}
	for _, event := range []struct {
		name string
		run  func(context.Context) (string, error)
	}{{"clients alone", l.wait}, {"kill and start", l.kill}, {"a lost disk", l.wipe}, {"a node joins", l.join}, {"backup", l.backup}} {
		if err := l.underClients(ctx, event.name, event.run); err != nil {
			return fmt.Errorf("%s: %w", event.name, err)
		}
	}
	var repaired bytes.Buffer
	since := l.d.begin()
	if err := l.command(ctx, &repaired, "repair"); err != nil {
		return err
	}
	differed := keysDiffered.FindString(repaired.String())
	if differed == "" {
		return fmt.Errorf("the repair prints %q", &repaired)
	}
	b.report(step{name: "repair", totals: since.end(), result: differed})
	since = l.d.begin()
	if err := l.d.check(ctx); err != nil {
		return err
	}
	b.report(step{name: "check", totals: since.end(), result: "all values are right"})
	return nil
}

// underClients runs an event while clients of the first two nodes overwrite and check random keys.
func (l life) underClients(ctx context.Context, name string, event func(context.Context) (string, error)) error {
	ctx, stop := context.WithCancel(ctx)
	since, failed := l.d.begin(), make(chan error, 1)
	go func() {
		failed <- l.d.work(ctx, connections, l.operations...)
		stop()
	}()
	result, err := event(ctx)
	stop()
	if err = cmp.Or(<-failed, err); err == nil {
		l.report(step{name: name, totals: since.end(), result: result})
	}
	return err
}

func (l life) wait(ctx context.Context) (string, error) {
	return "three GETs for each SET", harness.Sleep(ctx, 2*measureFor)
}

func (l life) kill(ctx context.Context) (string, error) {
	n := l.Nodes[2]
	n.Kill()
	began := time.Now()
	if err := n.Start(); err != nil {
		return "", err
	}
	if err := n.Await(ctx, "it counts all keys", func() bool {
		reply, _ := harness.Ask(n.Client, "DBSIZE")
		return reply.Text == strconv.Itoa(len(l.d.versions))
	}); err != nil {
		return "", err
	}
	text := fmt.Sprintf("DBSIZE is right after %.1f s and %.0f MB of reads", time.Since(began).Seconds(), ioOf("rchar", &n.Server)/megabyte)
	return text, cmp.Or(lab.AwaitWhole(ctx, l.Nodes), lab.AwaitHanded(ctx, l.Nodes))
}

func (l life) wipe(ctx context.Context) (string, error) {
	n := l.Nodes[2]
	n.Kill()
	if err := cmp.Or(os.RemoveAll(n.Dir), n.Start()); err != nil {
		return "", err
	}
	return l.awaitCopy(ctx, n, 1)
}

func (l life) join(ctx context.Context) (string, error) {
	if err := l.Add(1); err != nil {
		return "", err
	}
	if err := l.confine(l.Servers()[3]); err != nil {
		return "", err
	}
	return l.awaitCopy(ctx, l.Nodes[3], 0.75)
}

// awaitCopy waits until a node has its share of the data.
func (l life) awaitCopy(ctx context.Context, n *lab.Node, share float64) (string, error) {
	began, size := time.Now(), share*float64(l.data)
	err := n.Await(ctx, "it has its data", func() bool {
		if ioOf("write_bytes", &n.Server) < size/2 {
			return false
		}
		var status struct{ Filling int }
		text, _ := harness.Get(ctx, n, "/v1/nodes") // no text does not decode
		return json.Unmarshal(text, &status) == nil && status.Filling == 0 && l.Quiet(ctx)
	})
	return fmt.Sprintf("%.0f MB/s; it writes %.2f times its data, with the writes of clients", size/megabyte/time.Since(began).Seconds(),
		ioOf("write_bytes", &n.Server)/size), err
}

// counter counts the bytes that are written to it.
type counter float64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

func (l life) backup(ctx context.Context) (string, error) {
	var size counter
	err := l.command(ctx, &size, "backup", "--node", "-")
	return fmt.Sprintf("an archive of one node, %.1f GB", size/gigabyte), err
}

// command runs a subcommand of kvstore at the first node.
func (l life) command(ctx context.Context, out io.Writer, name string, args ...string) error {
	var problem bytes.Buffer
	cmd := exec.CommandContext(ctx, l.program, append([]string{name, "--admin.listen=" + l.Nodes[0].Admin}, args...)...)
	cmd.Stdout, cmd.Stderr = out, &problem
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("kvstore %s: %w: %s", name, err, &problem)
	}
	return nil
}
