package commands

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

// TestModelIsRedis compares the replies of the model with those of a real redis-server, for random
// sequences of commands.
func TestModelIsRedis(t *testing.T) {
	need.Redis(t)
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	const rounds, perRound, shown = 300, 200, 20
	forms := slices.Concat(Writes(), Reads(), WritesOfSeveral())
	for seed := range uint64(rounds) {
		g := Generator{Random: rand.New(rand.NewPCG(seed, 0)), Keys: []string{"a", "b", "c"}, Words: seed%3 == 0}
		if reply, err := redis.Do(time.Minute, "FLUSHALL"); err != nil || reply.Error {
			t.Fatal(reply, err)
		}
		var pipeline [][]string
		for range perRound {
			pipeline = append(pipeline, g.Fill(g.Any(forms)))
		}
		replies, err := redis.Pipeline(time.Minute, pipeline...)
		if err != nil {
			t.Fatal(err)
		}
		model := Model{}
		var story []string
		for i, args := range pipeline {
			want := model.Do(args...)
			story = append(story, fmt.Sprintf("%q: %v", args, replies[i]))
			if !Equal(args, replies[i], want) {
				t.Fatalf("seed %d: the model replies %v to the last of\n%s", seed, want, strings.Join(story[max(0, len(story)-shown):], "\n"))
			}
		}
	}
}

// TestEqual checks that Equal distinguishes kinds of replies and different deadlines.
func TestEqual(t *testing.T) {
	for _, c := range []struct {
		command string
		a, b    lab.Reply
		want    bool
	}{
		{"GET key", bulk("1"), bulk("1"), true},
		{"GET key", bulk("1"), bulk("2"), false},
		{"GET key", bulk("1"), integer(1), false},
		{"GET key", bulk(""), null(), false},
		{"GET key", bulk("OK"), status("OK"), false},
		{"TTL key", integer(deadlineStep), integer(deadlineStep - 3), true},
		{"TTL key", integer(deadlineStep), integer(2 * deadlineStep), false},
		{"TTL key", integer(-1), integer(-2), false},
		{"TTL key", integer(-1), integer(deadlineStep), false},
		{"PTTL key", integer(deadlineStep * 1000), integer(deadlineStep*1000 - 2500), true},
		{"STRLEN key", integer(deadlineStep), integer(deadlineStep - 3), false},
	} {
		if got := Equal(strings.Fields(c.command), c.a, c.b); got != c.want {
			t.Errorf("%s: %v and %v: %v", c.command, c.a, c.b, got)
		}
	}
}
