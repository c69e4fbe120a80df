package moving

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

const stopsAtAWrite = "another client has written to the Redis"

// stepsOfAnOutage returns the commands that the manual has for the return after an outage.
func (s *scene) stepsOfAnOutage() (steps [][]string) {
	_, text, _ := strings.Cut(string(readFile(s, "../../docs/start/way-back.md")), "## In an outage")
	_, text, _ = strings.Cut(text, "```sh\n")
	text, _, _ = strings.Cut(text, "```")
	for line := range strings.Lines(strings.NewReplacer("new:6379", s.node.Client, "old:6379", s.source.address).Replace(text)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			steps = append(steps, words)
		}
	}
	return steps
}

func TestWayBackInAnOutage(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"the steps of the manual": func(s *scene) {
		s.target.do("MSET", "k", "before", "deleted", 1)
		s.followBack("--replace")
		s.node.Kill()
		s.source.do("EVAL", "redis.call('mset', 'k', 'in the outage', 'order', 1) redis.call('unlink', 'deleted')", 0)
		s.move.expect(s, 1, stopsAtAWrite, "1 call of MSET, 1 call of UNLINK", "keep it there")
		s.target = dial(s, s.node.Start().Client)
		s.export("--follow", "--replace").expect(s, 1, stopsAtAWrite) // as a supervisor restarts it

		for _, words := range s.stepsOfAnOutage() {
			switch {
			case words[0] != "kvstore":
				start(s, s.dir, words...).expect(s, 0)
			case words[1] == "move" && words[2] != "finish":
				s.run(words[1:]).await(s, "following", 1)
			default:
				s.run(words[1:]).expect(s, 0)
			}
		}
		s.awaitText(s.target, "k", "in the outage")
		s.expectInt(0, "EXISTS", "deleted")
		expectEqual(s, s.source.conn, s.target)
	}, "the export is down too": func(s *scene) {
		s.target.do("SET", "k", "before")
		s.followBack()
		s.move.Kill()
		s.target.do("SET", "k", "in kvstore")
		s.source.do("SET", "k", "in the outage")
		s.export("--follow", "--replace").expect(s, 1, stopsAtAWrite, "1 call of SET")
		s.awaitText(s.source.conn, "k", "in the outage")

		if err := os.RemoveAll(filepath.Join(s.dir, "kvstore-move")); err != nil {
			s.Fatal(err)
		}
		s.followBack("--replace")
		s.awaitText(s.source.conn, "k", "in kvstore")
		s.move.Kill()
		s.source.do("SET", "order", 1)
		s.source.save()
		s.restartSource() // its statistics are gone
		s.export("--follow").expect(s, 1, "Redis has restarted while the export was away", `"order"`)
		s.awaitText(s.source.conn, "order", "1")
	}, "a target without tracking": func(s *scene) {
		s.source.do("ACL", "SETUSER", "default", "-client", "-subscribe")
		s.target.do("SET", "k", "v")
		s.export().expect(s, 0, "cannot see which keys it evicts", "safe to switch")
		s.followBack("--replace")
		s.target.do("SET", "k", "later")
		s.awaitText(s.source.conn, "k", "later")
		s.source.do("SET", "order", 1)
		s.move.expect(s, 1, stopsAtAWrite)
		s.awaitText(s.source.conn, "order", "1")
	}}, nil)
}

// With -large the fill ends, and the export finishes.
func TestExportGoesOnBesideANodeThatIsFilled(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "cluster.partitions=8")
	s := &scene{T: t, dir: t.TempDir(), source: startRedis(t, "redis-server", ""), node: nodes[0], target: dial(t, nodes[0].Client)}
	process.BeginLongFill(t, nodes[2])
	s.followBack()
	s.target.do("SET", "k", "meanwhile")
	s.awaitText(s.source.conn, "k", "meanwhile")
	s.move.await(t, "waiting for a node that is being filled", 1)
	if *large {
		dial(t, nodes[2].Client).do("CONFIG", "SET", "transfer.rate", "256MiB")
		s.finish().expect(t, 0, "safe to switch")
		expectEqual(t, s.source.conn, s.target)
	}
}
