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

	"kvstore/cluster/op"
	"kvstore/server/acl"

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

// upgradingCluster is a cluster whose upgrade to protocol 1000 is not final.
type upgradingCluster struct{ Topology }

func (upgradingCluster) AllowsProtocol(protocol uint16) bool { return protocol < 1000 }

func TestOnlyTheNewOptionOfACommandWaitsForTheUpgrade(t *testing.T) {
	f := newFamily(t, 3)
	f.env.Topology, f.session.Account = upgradingCluster{f.env.Topology}, acl.Fixed(&acl.User{Unrestricted: true})
	protocols := map[string]uint16{"0": 0, "1": 999, "2": 1000}
	for option, protocol := range protocols {
		args := [][]byte{[]byte("LPOP"), []byte("list"), []byte(option)}
		released, _ := f.env.Table.Resolve(nil, args)
		cmd := *released
		cmd.ProtocolOf = func(args [][]byte) uint16 { return protocols[string(args[2])] }
		if got := string(f.env.Guard(f.session, &cmd, args).Refusal); strings.Contains(got, op.ErrOldMember.Error()) != (protocol == 1000) {
			t.Errorf("an option of protocol %d: %q", protocol, got)
		}
	}
}
