package moving

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/resp/client"
	"kvstore/tests/process"
)

const speedKeys = 1_000_000

func sets(from, n int) *client.Commands {
	var c client.Commands
	for i := range n {
		c.Begin("SET", 2).Word(fmt.Sprint("key:", (from+i)%speedKeys)).Word(fmt.Sprint("value:", from+i))
	}
	return &c
}

// pipe returns the time that redis-cli --pipe needs for a million small keys.
func pipe(b *testing.B, address string) time.Duration {
	in, err := os.Open(writeFile(b, filepath.Join(b.TempDir(), "commands"), string(sets(0, speedKeys).Bytes)))
	if err != nil {
		b.Fatal(err)
	}
	defer in.Close()
	cmd, began := exec.Command("redis-cli", "-u", "redis://"+address, "--pipe"), time.Now()
	cmd.Stdin = in
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return time.Since(began)
}

// BenchmarkImport compares the whole import of a million small keys with redis-cli --pipe into Redis.
func BenchmarkImport(b *testing.B) {
	var theirs, ours time.Duration
	for range b.N {
		source, node := startRedis(b, firstServer(), ""), process.Single(b)
		theirs += pipe(b, source.address)
		file, began := source.save(), time.Now()
		importing := kvstore(b, "", "import", file, "--to", node.Client)
		importing.expect(b, 0, "equal: 1000000 keys")
		ours += time.Since(began)
		b.Log(strings.Join(strings.Fields(strings.NewReplacer("#", "", "[", "", "]", "", "100%", "").Replace(importing.output())), " "))
		source.Kill()
		node.Kill()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(theirs.Seconds()/float64(b.N), "s-pipe")
	b.ReportMetric(ours.Seconds()/float64(b.N), "s-import")
	b.ReportMetric(ours.Seconds()/theirs.Seconds(), "ratio")
}

// BenchmarkMove gives a source half the writes that a node takes from redis-cli --pipe, for ten seconds.
// It reports how long the move needs after the last one.
func BenchmarkMove(b *testing.B) {
	const length, steps = 10 * time.Second, 1000
	source, node, dir := startRedis(b, firstServer(), ""), process.Single(b), b.TempDir()
	rate := speedKeys / pipe(b, node.Client).Seconds() / 2
	target, each := dial(b, node.Client), int(rate*length.Seconds()/steps)
	var batches []*client.Commands
	for i := range steps {
		batches = append(batches, sets(i*each, each))
	}
	target.do("FLUSHALL")
	kvstore(b, dir, "move", "--from", source.address, "--to", node.Client).await(b, "following", 1)
	began := time.Now()
	for i, batch := range batches {
		time.Sleep(time.Until(began.Add(time.Duration(i) * length / steps)))
		if err := source.Exchange(batch, func(int, client.Reply) {}); err != nil {
			b.Fatal(err)
		}
	}
	ended := time.Now()
	source.do("SET", "last", 1)
	process.Await(b, func() bool { return target.do("EXISTS", "last").Int == 1 }, func() string { return "the last write does not arrive" })
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(2*rate, "target-writes/s")
	b.ReportMetric(float64(steps*each)/ended.Sub(began).Seconds(), "source-writes/s")
	b.ReportMetric(time.Since(ended).Seconds(), "s-lag")
}
