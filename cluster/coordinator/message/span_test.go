package message

import (
	"maps"
	"slices"
	"testing"

	"kvstore/cluster/replica"
)

func TestSpanStandsForItsEntries(t *testing.T) {
	entry := func(list []byte, name string, object []byte) []byte {
		return AppendEntry(list, 0, replica.Key{Name: []byte(name)}, object)
	}
	effects := entry(entry(nil, "a", []byte("1")), "b", []byte("2"))
	list := slices.Clip(entry(nil, "journal", effects))
	for name, row := range map[string]struct {
		span Span
		want []string // nil if the list is malformed
	}{
		"the effects":    {Span{len(list) - len(effects), len(effects)}, []string{"journal", "a", "b", "last"}},
		"half an entry":  {span: Span{len(list) - len(effects), len(effects) - 1}},
		"nothing":        {span: Span{0, 0}},
		"beyond the end": {span: Span{len(list), 100}},
		"itself":         {span: Span{len(list), len(appendEntriesAt(nil, Span{}))}},
	} {
		var got []string
		entries := EntriesIn(entry(appendEntriesAt(list, row.span), "last", nil))
		for entries.More() {
			_, key, _ := entries.Read()
			got = append(got, string(key.Name))
		}
		if entries.Failed() != (row.want == nil) || row.want != nil && !slices.Equal(got, row.want) {
			t.Errorf("%s: %q, failed: %v", name, got, entries.Failed())
		}
	}
}

func TestRepliesComeFromTheListOrTheLinks(t *testing.T) {
	list := AppendReplyAt(AppendString(AppendNumber(nil, 7), []byte("own")), 8, Span{2, 3})
	got := maps.Collect(RepliesIn(AppendReplyAt(list, 9, Span{2, 4}), []byte("links")))
	if len(got) != 2 || string(got[7]) != "own" || string(got[8]) != "nks" {
		t.Errorf("the replies are %v", got)
	}
}

// appendEntriesAt adds an entry with a span to a list, as release 0.9.0 does for early effects.
func appendEntriesAt(list []byte, s Span) []byte {
	return AppendEntry(list, inList, replica.Key{}, s.append(nil))
}
