package server

import (
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// expectWords compares output with its lines, without the lengths of strings.
func expectWords(t *testing.T, output, want string) {
	t.Helper()
	var words []string
	for line := range strings.Lines(output) {
		if line[0] != '$' || line[1] == '-' {
			words = append(words, strings.TrimSpace(line))
		}
	}
	if got := strings.Join(words, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSubscriberConversation(t *testing.T) {
	s, sub := open(t, newFake(), Options{})
	pub := connect(s)
	expectWords(t, sub.send("unsubscribe\nsubscribe a a\npsubscribe *\nssubscribe a\nping\n"),
		"*3 unsubscribe $-1 :0 *3 subscribe a :1 *3 subscribe a :1 *3 psubscribe * :2 *3 ssubscribe a :1 *2 pong ")
	expectWords(t, sub.send("get a\n"), "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	if got := pub.send("client list type pubsub\n"); !strings.Contains(got, "flags=P db=0 sub=1 psub=1 ssub=1") || strings.Contains(got, "flags=N") {
		t.Errorf("CLIENT LIST: %s", got)
	}
	expectWords(t, pub.send("publish a x\nspublish a y\npubsub numsub a b\npubsub channels ?\npubsub numpat\n"), ":2 :1 *4 a :1 b :0 *1 a :1")
	expectWords(t, sub.send("reset\nget a\n"), "*3 message a x *4 pmessage * a x *3 smessage a y +RESET $-1")
	sub.send("hello 3\n")
	expectWords(t, sub.send("client reply skip\nsubscribe a\npublish a x\nget a\n"), ">3 subscribe a :1 :1 >3 message a x _")
	sub.session.Closed(nil)
	expectWords(t, pub.send("publish a x\n"), ":0")
}

func TestPublishFollowsEarlierWrites(t *testing.T) {
	f := newFake()
	f.hold = func(*op.Request) bool { return true }
	s, sub := open(t, f, Options{})
	pub := connect(s)
	sub.send("subscribe a\n")
	expectWords(t, pub.send("set k v\npublish a x\n")+sub.take(), "")
	f.release(0)
	expectWords(t, pub.take()+sub.take(), "+OK :1 *3 message a x")
}

func TestOneOfManySubscribersDoesNotRead(t *testing.T) {
	s, pub := open(t, newFake(), Options{})
	s.env.Broker.SetLimit(1000)
	subs := make([]*pipe, 10_000)
	for i := range subs {
		p := &pipe{posted: make(chan resp.Work, 4)}
		p.session, subs[i] = s.Open(p), p
		p.send("subscribe a\n")
	}
	subs[0].pending = 1
	payload := strings.Repeat("x", 500)
	for range 3 {
		expectWords(t, pub.send(cmd("publish", "a", payload))+subs[0].take(), ":10000")
		want := cmd("message", "a", payload)
		for i, p := range subs[1:] {
			if got := p.take(); got != want || p.aborted {
				t.Fatalf("subscriber %d: %q, closed %v", i+1, got, p.aborted)
			}
		}
	}
	if !subs[0].aborted || s.SlowReaders() != 1 {
		t.Errorf("closed %v, %d slow readers", subs[0].aborted, s.SlowReaders())
	}
}

func TestPublishersWaitForLoopsButNotForClients(t *testing.T) {
	s, sub := open(t, newFake(), Options{})
	pub, payload := connect(s), strings.Repeat("x", 1<<20)
	sub.send("subscribe a\n")
	expectWords(t, pub.send(cmd("publish", "a", payload)+"publish a y\n"), ":1")
	sub.pending = 1
	sub.take()
	(<-pub.posted).Run()
	expectWords(t, pub.take(), ":1")
	sub.pending = 0
	sub.session.Drained()
	if got := sub.take(); got != cmd("message", "a", payload)+cmd("message", "a", "y") {
		t.Errorf("the late reader got %d bytes", len(got))
	}
}

func TestInvalidationFollowsTheValue(t *testing.T) {
	f := newFake()
	f.hold = func(*op.Request) bool { return true }
	s, p := open(t, f, Options{})
	p.send("hello 3\nclient tracking on\nquorum call one - get k\n")
	s.env.Broker.Changed([]byte("k"), 0)
	if expectWords(t, p.take(), ""); f.held[0].Levels.R != op.Quorum {
		t.Errorf("the tracked read has the level %v", f.held[0].Levels.R)
	}
	f.release(0)
	expectWords(t, p.take(), "_ >2 invalidate *1 k")
}

// TestTrackingModes lets the client write a1, and then another client a2 twice, and b.
func TestTrackingModes(t *testing.T) {
	for commands, want := range map[string]string{
		"on\nget a1\nmget a2 x":                               ">2 invalidate *1 a1 >2 invalidate *1 a2",
		"on noloop\nget a1\nget b":                            ">2 invalidate *1 b",
		"on\nget b\nclient tracking off":                      "",
		"on optin\nget a1\nclient caching yes\nget b\nget a2": ">2 invalidate *1 b",
		"on optout\nclient caching no\nget b\nget a2":         ">2 invalidate *1 a2",
		"on bcast prefix a prefix b":                          ">2 invalidate *3 a1 a2 a2 >2 invalidate *1 b",
		"on redirect 2\nget b":                                "*3 message __redis__:invalidate *1 b",
		"on redirect 3\nget b":                                ">2 tracking-redir-broken :3",
	} {
		s, p := open(t, newFake(), Options{})
		listener, leaver := connect(s), connect(s)
		listener.send("subscribe __redis__:invalidate\n")
		p.send("hello 3\nclient tracking " + commands + "\n")
		leaver.session.Closed(nil)
		s.env.Broker.Changed([]byte("a1"), 1)
		for _, key := range []string{"a2", "a2", "b"} {
			s.env.Broker.Changed([]byte(key), 0)
		}
		expectWords(t, p.take()+listener.take(), want)
	}
}

func TestFullTrackingTableInvalidates(t *testing.T) {
	s, p := open(t, newFake(), Options{})
	s.env.Broker.SetMaxKeys(2)
	if got := p.send("hello 3\nclient tracking on\nmget a b c d e\n"); strings.Count(got, "invalidate") != 3 || s.env.Broker.TableStats().Keys != 2 {
		t.Errorf("%+v after %q", s.env.Broker.TableStats(), got)
	}
}
