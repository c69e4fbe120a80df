package command

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/commands"
	"kvstore/tests/need"
)

// TestRandomCallsAgainstRedis runs random calls of each family, some of them invalid, here and on a real Redis.
func TestRandomCallsAgainstRedis(t *testing.T) {
	need.Redis(t)
	redis := startRedis(t)
	c := newFamily(t, 1)
	c.node.now = time.Now().UnixMilli()
	for family := range commands.Families() {
		g := commands.Generator{Random: rand.New(rand.NewPCG(1, 0)), Keys: []string{"a", "b", "c"}}
	rounds:
		for round := range 60 {
			c.session.Proto = uint8(2 + round%2)
			redis.do("FLUSHALL")
			redis.do("HELLO", strconv.Itoa(2+round%2))
			clear(c.node.objects)
			var history []string
			for range 100 {
				call := g.Family(family)
				history = append(history, fmt.Sprintf("%.200s", strings.Join(call, " ")))
				if got, want := parseReply(t, c.do(call...)), redis.do(call...); !equalReplies(call[0], got, want) {
					t.Errorf("after\n%s\n\n got %.400q\nwant %.400q", strings.Join(history[max(0, len(history)-5):], "\n"), got, want)
					break rounds
				}
			}
		}
	}
}

// A script reaches an operation without the server's check of its command.
func TestNewOperationsHaveTheirProtocol(t *testing.T) {
	released, err := os.ReadFile("testdata/pinned/operations.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range NewTable().Ops() {
		if o.Protocol == 0 && !slices.Contains(strings.Fields(string(released)), o.Name) {
			t.Errorf("the last release lacks %s, which has no protocol", o.Name)
		}
	}
}
