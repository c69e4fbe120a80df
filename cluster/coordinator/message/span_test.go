package message

import (
	"maps"
	"testing"
)

func TestRepliesComeFromTheListOrTheLinks(t *testing.T) {
	list := AppendReplyAt(AppendString(AppendNumber(nil, 7), []byte("own")), 8, Span{2, 3})
	got := maps.Collect(RepliesIn(AppendReplyAt(list, 9, Span{2, 4}), []byte("links")))
	if len(got) != 2 || string(got[7]) != "own" || string(got[8]) != "nks" {
		t.Errorf("the replies are %v", got)
	}
}
