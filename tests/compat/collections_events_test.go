package compat

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// eventReader runs commands on one connection, and reads their keyspace events on another.
type eventReader struct {
	t                *testing.T
	conn, subscriber *lab.Conn
}

func newEventReader(t *testing.T, address string) eventReader {
	r := eventReader{t, connect(t, address), connect(t, address)}
	exchange(t, r.subscriber, []string{"CONFIG", "SET", "notify-keyspace-events", "KAn"}, []string{"PSUBSCRIBE", "*"})
	return r
}

// eventsOf runs a command and returns its events by channel. A message marks their end.
func (r eventReader) eventsOf(args []string) map[string]string {
	exchange(r.t, r.conn, args)
	exchange(r.t, r.conn, []string{"PUBLISH", "end", ""})
	for events := make(map[string]string); ; {
		message, err := r.subscriber.Receive(lab.Patience)
		if err != nil {
			r.t.Fatal(err)
		}
		switch channel, event := message.Items[2].Text, message.Items[3].Text; {
		case channel == "end":
			return events
		case event == "new" && (args[0] == "COPY" || args[0] == "RENAME"):
			// A documented difference: Redis also calls an overwritten destination new.
		default:
			events[channel] += " " + event
		}
	}
}

// TestEventsOfCollectionsMatchRedis compares the events that each key gets from random commands.
func TestEventsOfCollectionsMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	conn, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	redis := newEventReader(t, exchange(t, conn, []string{"CONFIG", "GET", "unixsocket"})[0].Items[1].Text)
	node := newEventReader(t, process.Cluster(t, 1)[0].Client)
	var wrong []string
	for _, kind := range []string{"hash", "set", "zset", "lex", "list"} {
		g := commands.Generator{Random: rand.New(rand.NewPCG(*seed, 0)), Keys: []string{"{a}1" + kind, "{a}2" + kind, kind}}
		for range 4 * *stories {
			args := collectionCommand(&g, kind, 8)
			length := func() lab.Reply { return exchange(t, conn, []string{"LLEN", args[min(1, len(args)-1)]})[0] }
			before := length()
			got, want := node.eventsOf(args), redis.eventsOf(args)
			if args[0] == "LTRIM" && length().Text == before.Text {
				want = nil // a documented difference: only changes have events
			}
			if !maps.Equal(got, want) && !slices.Contains(wrong, args[0]) {
				t.Errorf("%s: got %v, want %v", strings.Join(args, " "), got, want)
				wrong = append(wrong, args[0])
			}
		}
	}
}
