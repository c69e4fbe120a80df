package compat

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Commands on several keys give the replies of Redis for keys of several batches.
func TestBatchedCommandsMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	pipeline := [][]string{{"SADD", "a"}, {"SADD", "b"}, {"ZADD", "z"}, {"RPUSH", "l"}, {"RPUSH", "blank", "x", ""}}
	for i := range 2500 {
		for at, args := range [][]int{{2 * i}, {3 * i}, {i % 7, i}, {i * 31 % 1000}} {
			for _, n := range args {
				pipeline[at] = append(pipeline[at], strconv.Itoa(n))
			}
		}
	}
	for line := range strings.SplitSeq(`SINTER a b, SDIFF a b, SUNION a b, SINTERCARD 2 a b, SINTERCARD 2 a b LIMIT 500,
		ZINTER 3 z a b WEIGHTS 2 3 4 WITHSCORES, ZDIFF 2 z a WITHSCORES, ZUNIONSTORE z 2 z b, ZRANGE z 0 -1 WITHSCORES,
		SORT l, SORT l LIMIT 5 20 DESC, SORT a ALPHA LIMIT 700 5, SORT l LIMIT 3000 1, SORT blank ALPHA, SORT blank BY nosort DESC,
		SORT l BY nosort LIMIT 100 1500 DESC, SORT z BY nosort LIMIT 1500 -1`, ",") {
		pipeline = append(pipeline, strings.Fields(line))
	}
	conn := connect(t, process.Cluster(t, 2)[0].Client)
	want, got := exchange(t, redis, pipeline...), exchange(t, conn, pipeline...)
	for i, args := range pipeline {
		if !commands.Equal(args, canonical(args, got[i]), canonical(args, want[i])) {
			t.Errorf("%.8q: got %.200s, want %.200s", args[:min(len(args), 10)], got[i], want[i])
		}
	}
}

// Results that are sorted on the disk and come in pages are those of Redis, through the soft primary and
// through another node. Later replies wait behind them.
func TestLongResultsMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	var fill, pipeline [][]string
	padding := strings.Repeat("x", 5000)
	for i := range 2000 {
		name := func(n int) string { return strconv.Itoa(n) + padding }
		fill = append(fill, []string{"SADD", "a", name(2 * i)}, []string{"ZADD", "z", strconv.Itoa(i % 7), name(3 * i)}, []string{"RPUSH", "l", name(i * 31 % 900)})
	}
	for line := range strings.SplitSeq(`SUNION a a none, PING, SINTER a a, SDIFF a none, ZUNION 2 z a WEIGHTS 2 3 WITHSCORES, ZINTER 2 z a,
		ZDIFF 2 z a WITHSCORES, ZCARD z, SORT l ALPHA DESC, SORT l, SORT_RO l BY nosort DESC LIMIT 3 1900 GET # GET none*,
		CLIENT REPLY ON, SORT z ALPHA LIMIT 1900 5, MULTI, ZUNION 2 a z, EXEC`, ",") {
		pipeline = append(pipeline, strings.Fields(line))
	}
	nodes := process.Cluster(t, 2)
	exchange(t, redis, fill...)
	exchange(t, connect(t, nodes[0].Client), fill...)
	want := exchange(t, redis, pipeline...)
	for _, node := range nodes {
		for i, got := range exchange(t, connect(t, node.Client), pipeline...) {
			if args := pipeline[i]; !reflect.DeepEqual(canonical(args, got), canonical(args, want[i])) {
				t.Errorf("%q: got %.200s, want %.200s", args, got, want[i])
			}
		}
	}
}

func TestSetAboveTheLimitOfATransaction(t *testing.T) {
	need.Long(t)
	t.Parallel()
	conn := connect(t, process.Cluster(t, 1)[0].Client)
	padding := strings.Repeat("x", 1<<20)
	for i := range 129 {
		if got := exchange(t, conn, []string{"SADD", "large", strconv.Itoa(i) + padding})[0]; got.Text != "1" {
			t.Fatalf("SADD of member %d: %.200s", i, got.Text)
		}
	}
	if got := exchange(t, conn, []string{"SUNION", "none", "large"})[0]; len(got.Items) != 129 {
		t.Errorf("SUNION has %d members: %.200s", len(got.Items), got.Text)
	}
	const tooLarge = "ERR the result is larger than 128 MiB"
	const notCopied = "ERR a command may copy 128 MiB of a collection; nothing was written"
	for step := range slices.Chunk([]string{
		"SADD large a b", "2",
		"SADD small b c d", "3",
		"SINTERSTORE to large small", "1",
		"SDIFFSTORE to small large", "2",
		"SINTERCARD 2 large large LIMIT 3", "3",
		"SUNIONSTORE to small large", tooLarge,
		"EVAL return(redis.call('SDIFF','large','small')) 0", tooLarge,
		"SORT large ALPHA STORE to", tooLarge,
		"EXPIREAT large 4000000000", "1",
		"EVAL return(redis.call('RENAME','large','new')) 0", notCopied,
		"RENAME large small", notCopied,
		"COPY large new", notCopied,
		"RENAME large new", notCopied,
		"EXISTS new", "0",
		"SCARD large", "131",
		"SISMEMBER large 77" + padding, "1",
		"EXPIRETIME large", "4000000000",
		"SCARD small", "3",
	}, 2) {
		if got := exchange(t, conn, strings.Fields(step[0]))[0]; got.Text != step[1] && !(got.Error && strings.HasPrefix(got.Text, step[1])) {
			t.Errorf("%.50s: got %.200s, want %s", step[0], got, step[1])
		}
	}
}
