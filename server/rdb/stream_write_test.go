package rdb

import (
	"math"
	"testing"

	"kvstore/cluster/types/stream"
)

func TestStreamsKeepTheirCountersExceptForRedis6(t *testing.T) {
	var w StreamWriter
	b := []byte{byte(CountedStream)}
	for _, it := range []stream.Item{
		{Kind: stream.HeadItem, ID: stream.ID{Ms: 9}, Deleted: stream.ID{Ms: 8}, Count: 7, Len: 1},
		{Kind: stream.EntryItem, ID: stream.ID{Ms: 5}, Fields: stream.AppendFields(nil, [][]byte{[]byte("f"), []byte("v")})},
		{Kind: stream.GroupItem, Group: []byte("known"), ID: stream.ID{Ms: 5}, Count: 3},
		{Kind: stream.GroupItem, Group: []byte("unknown"), ID: stream.ID{Ms: 6}, Count: stream.Unknown},
	} {
		b = w.Append(b, it)
	}
	itemsOf := func(payload []byte) (items []stream.Item) {
		_, err := Decode(payload, math.MaxInt, func(e Element) {
			it, _ := stream.DecodeItem(e.Text, e.Value)
			items = append(items, it)
		})
		if err != nil || len(items) != 4 {
			t.Fatalf("%d items: %v", len(items), err)
		}
		return items
	}
	payload := Redis.Seal(w.End(b))
	items := itemsOf(payload)
	hasCounters := items[1].Count == 7 && items[1].Deleted.Ms == 8
	if !hasCounters || items[2].Count != 3 || items[3].Count != stream.Unknown {
		t.Errorf("the items are %+v", items)
	}
	if old := ForRedis6(payload); Type(old[0]) != Stream || payloadVersion(old) != version || itemsOf(old)[0].ID.Ms != 5 {
		t.Errorf("Redis 6 gets %q", old)
	}
}
