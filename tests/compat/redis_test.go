package compat

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var (
	stories = flag.Int("stories", 100, "number of stories that run on redis-server and on each cluster")
	seed    = flag.Uint64("seed", 1, "of the first story; each next one has the next seed")
)

// edgeCases returns forms of commands for edge cases that package commands does not model:
// conditions on deadlines, points in time, numeric limits and errors.
func edgeCases() []string {
	return strings.Split(strings.TrimSpace(`
SET key value EXAT unix
SET key value PXAT unixms NX
SET key value GET XX KEEPTTL
SET key value EXAT 1
SET key value EX 0
SET key value EX -1
SET key value PX abc
SET key value NX XX
SET key value EX seconds KEEPTTL
SET key value EX seconds PX millis
SET key value EX
SET key value nonsense
SET key
set key value get ex seconds
SETEX key 0 value
SETEX key abc value
SETNX key
GETEX key EXAT unix
GETEX key PXAT unixms
GETEX key PXAT 1
GETEX key EX 0
GETEX key EX seconds PERSIST
GETEX key nonsense
GETSET key
APPEND key
SETRANGE key -1 value
SETRANGE key 536870912 value
SETRANGE key abc value
GETRANGE key 0 -1
GETRANGE key -100 100
GETRANGE key abc 1
SUBSTR key 1
INCRBY key 9223372036854775807
INCRBY key -9223372036854775808
DECRBY key 9223372036854775807
DECRBY key -9223372036854775808
INCRBY key 9223372036854775808
INCRBY key abc
INCRBY key 1.5
SET key 9223372036854775807
SET key -9223372036854775808
SET key 007
SET key +5
SET key 1e3
SET key 3.0e3
SET key 1.7e308
SET key 0.1
SET key nan
INCRBYFLOAT key 0.1
INCRBYFLOAT key 1e3
INCRBYFLOAT key 1.7e308
INCRBYFLOAT key inf
INCRBYFLOAT key nan
INCRBYFLOAT key abc
INCRBYFLOAT key 0.0000001
INCRBYFLOAT key 123456789012345678
EXPIRE key seconds NX
EXPIRE key seconds XX
EXPIRE key seconds LT
PEXPIRE key millis NX
EXPIREAT key unix
EXPIREAT key unix GT
EXPIREAT key unix LT
EXPIREAT key unix NX
EXPIREAT key unix XX
EXPIREAT key 1
EXPIREAT key 1 GT
PEXPIREAT key unixms
PEXPIREAT key unixms GT
PEXPIREAT key unixms LT
PEXPIREAT key -1
EXPIRE key 0
EXPIRE key -5 XX
EXPIRE key abc
EXPIRE key seconds NX GT
EXPIRE key seconds GT LT
EXPIRE key seconds nonsense
EXPIRE key 9223372036854775807
EXPIRETIME key
PEXPIRETIME key
MSET key value key
MSET key value key value key value
MSETNX key
MGET
DEL
EXISTS
COPY key key DB 1
COPY key key DB 1 REPLACE
COPY key key DB 99
COPY key key nonsense
COPY key key DB
RENAME key
NONSENSE key
GET key key
TYPE
STRLEN key key
TOUCH
ECHO value
PING value
PING
`), "\n")
}

// expiring returns forms that make a key expire a moment later.
func expiring() []string {
	return []string{"SET key value PX 1", "PSETEX key 1 value", "PEXPIRE key 1", "GETEX key PX 1"}
}

// TestRepliesMatchRedis compares every reply with that of a real redis-server. A story is a
// sequence of pipelines on a few keys of its own, each through a random node. The documentation
// lists no difference for these commands, so no reply is excepted. Some stories run command by
// command, which separates wrong replies from a wrong order.
func TestRepliesMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			s := comparison{redis: redis}
			for _, n := range process.Cluster(t, size, "server.loops=4") {
				conn, err := lab.Dial(n.Client, lab.Patience)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				s.nodes = append(s.nodes, conn)
			}
			t.Run("one by one", func(t *testing.T) { s.runStories(t, *stories/oneByOne, 1) })
			t.Run("pipelined", func(t *testing.T) { s.runStories(t, *stories, longest) })
		})
	}
}

const (
	longest  = 20 // maximum number of commands in a pipeline
	oneByOne = 8  // one in this many stories also runs command by command
)

// comparison is a cluster and the redis-server to which it is compared.
type comparison struct {
	redis    *lab.Conn
	nodes    []*lab.Conn
	compared int // number of compared replies
}

// runStories runs count stories, with up to atOnce commands in one write.
func (s *comparison) runStories(t *testing.T, count, atOnce int) {
	const most = 10
	wrong := 0
	for i := range count {
		at := *seed + uint64(i)
		differs, err := s.runStory(at, atOnce)
		if err != nil {
			t.Fatal(err)
		}
		if differs == "" {
			continue
		}
		t.Errorf("go test ./tests/compat -run '^%s$' -stories=%d -seed=%d\n%s", t.Name(), oneByOne, at, differs)
		if wrong++; wrong == most {
			t.Fatal("too many differences")
		}
	}
	t.Logf("%d replies compared", s.compared)
}

// runStory runs a story up to the first different reply, and describes that difference.
func (s *comparison) runStory(seed uint64, atOnce int) (differs string, err error) {
	const pipelines = 12
	random := rand.New(rand.NewPCG(seed, 0))
	g := commands.Generator{Random: random}
	for i := range 3 {
		g.Keys = append(g.Keys, fmt.Sprintf("%d.%d.%d:%d", len(s.nodes), atOnce, seed, i))
	}
	usual := slices.Concat(commands.Writes(), commands.Reads(), commands.WritesOfSeveral())
	var story []line
	for range pipelines {
		node := random.IntN(len(s.nodes))
		pipeline := [][]string{{"SELECT", fmt.Sprint(random.IntN(2))}}
		for range 1 + random.IntN(longest) {
			forms := usual
			if random.IntN(4) == 0 {
				forms = edgeCases()
			}
			pipeline = append(pipeline, g.Fill(g.Any(forms)))
		}
		expires := random.IntN(6) == 0
		if expires {
			pipeline = append(pipeline, g.Fill(g.Any(expiring())))
		}
		for part := range slices.Chunk(pipeline, atOnce) {
			want, err := s.redis.Pipeline(time.Minute, part...)
			if err != nil {
				return "", fmt.Errorf("redis-server: %w", err)
			}
			got, err := s.nodes[node].Pipeline(time.Minute, part...)
			if err != nil {
				return "", fmt.Errorf("node %d: %w after %v", node+1, err, got)
			}
			for i, args := range part {
				s.compared++
				story = append(story, line{node + 1, args, got[i]})
				if !commands.Equal(args, got[i], want[i]) {
					return fmt.Sprintf("redis-server replied %.200s to the last of\n%s", want[i], formatStory(story, g.Keys)), nil
				}
			}
		}
		if expires {
			time.Sleep(5 * time.Millisecond)
		}
	}
	return "", nil
}

// line is a command of a story and the reply of a node.
type line struct {
	node  int
	args  []string
	reply lab.Reply
}

// formatStory formats the commands that used the keys of the last command, and the SELECTs between
// them.
func formatStory(story []line, keys []string) string {
	const shown = 16
	last := story[len(story)-1]
	var lines []string
	for i, l := range story {
		concerns := i == len(story)-1 || l.args[0] == "SELECT" || slices.ContainsFunc(l.args, func(arg string) bool {
			return slices.Contains(keys, arg) && slices.Contains(last.args, arg)
		})
		if concerns {
			lines = append(lines, fmt.Sprintf("  through node %d: %.200q: %.200s", l.node, l.args, l.reply))
		}
	}
	return strings.Join(lines[max(0, len(lines)-shown):], "\n")
}
