package pipeline

import (
	"slices"
	"strings"
	"testing"
)

const ok, value = "+OK\r\n", "$1\r\nv\r\n"

// This is the example of the package comment.
func TestRepliesKeepTheirOrder(t *testing.T) {
	f := newSession(t, 3, 1)
	f.send("set a 1", "get b", "get a")
	f.expect("set a, get b", "")
	f.answer(1)
	f.expect("set a", "")
	f.answer(0)
	f.expect("get a", ok+value)
	f.answer(0)
	f.expect("", value)
}

// A connection has few commands under way while their values are long or unknown, and many otherwise.
func TestReplyWindow(t *testing.T) {
	const gets = 200
	for _, c := range []struct{ size, least, most int }{{replyWindow / 4, 1, 4}, {1, gets / 2, gets}} {
		f := newSession(t, 3, 1)
		f.node.value = strings.Repeat("v", c.size)
		if f.send(slices.Repeat([]string{"get k"}, gets)...); len(f.node.requests) != firstWindow {
			t.Errorf("%d requests before the first reply", len(f.node.requests))
		}
		for range 2 * firstWindow {
			f.answer(0)
		}
		if n := len(f.node.requests); n < c.least || n > c.most {
			t.Errorf("%d requests for values of %d bytes", n, c.size)
		}
	}
}

func TestSeriesIsOneTransaction(t *testing.T) {
	f := newOrderedSession(t, 3, 1)
	f.send("set a 1", "get b", "set c 1")
	f.expect("transaction", "")
	f.send("get d")
	f.expect("transaction", "")
	f.answer(0)
	f.expect("get d", ok+value+ok)
}

func TestShortSeriesOverPartitionsRunsInSteps(t *testing.T) {
	f := newOrderedSession(t, 4, 256)
	f.send("set a 1", "set b 1")
	f.expect("set a", "")
	f.answer(0)
	f.expect("set b", "")
	f.answer(0)
	f.expect("", ok+ok)
}

func TestNeighboursOfOneSlotShareAStep(t *testing.T) {
	f := newOrderedSession(t, 4, 256)
	f.send("set {a}1 1", "set {a}2 1", "set b 1")
	f.expect("transaction", "")
	f.answer(0)
	f.expect("set b", "")
}

func TestLongSeriesOverPartitionsIsOneTransaction(t *testing.T) {
	f := newOrderedSession(t, 4, 256)
	f.send("set a 1", "set b 1", "set c 1", "set d 1")
	f.expect("transaction", "")
	f.answer(0)
	f.expect("", strings.Repeat(ok, 4))
}

func TestFollowerPreviewsLongValues(t *testing.T) {
	for name, c := range map[string]struct {
		isFollower bool
		size       int
		want       []string
	}{
		"long values":  {true, previewFrom, []string{"a"}},
		"short values": {true, 1, nil},
		"the leader":   {false, previewFrom, nil},
	} {
		f := newOrderedSession(t, 3, 1)
		f.node.isFollower, f.node.value = c.isFollower, strings.Repeat("v", c.size)
		for range 2 { // the first series shows how long the values are
			f.pipe.hasAwaitedOrder = true
			f.send("get a", "set b 1")
			f.answer(0)
		}
		if !slices.Equal(f.node.previews, c.want) {
			t.Errorf("%s: the previews are %q", name, f.node.previews)
		}
	}
}
