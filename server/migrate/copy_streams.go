package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/types/stream"
	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// streamMark stands for the parts of a stream that Redis changes without a notice: the last ID, the groups, their
// consumers, and their pending entries. It leaves out times, because idle consumers change them.
type streamMark struct {
	sum     uint64
	pending int64
}

type streamMarks map[key]streamMark

func (m *streamMark) add(it stream.Item) {
	name, _ := it.Encode()
	h := xxhash.Sum64(name)
	if it.Kind == stream.PendingItem {
		h, m.pending = mix(h, uint64(it.Count)), m.pending+1
	}
	m.sum += h
}

// markOf returns the mark of a value. It is zero unless that is a stream.
func markOf(v *value) (m streamMark) {
	if v.kind != rdb.Stream {
		return m
	}
	_ = v.eachElement(func(e rdb.Element) { // a tracker keeps a stream in memory, and has decoded it before
		if stream.Kind(e.Text[0]) != stream.EntryItem {
			it, _ := stream.DecodeItem(e.Text, e.Value)
			m.add(it)
		}
	})
	return m
}

// describedMark returns the mark in a reply of XINFO STREAM with FULL.
func describedMark(r client.Reply) (m streamMark) {
	m.add(stream.Item{Kind: stream.HeadItem, ID: idOf(r.Field("last-generated-id"))})
	for _, g := range r.Field("groups").Items {
		group := g.Field("name").Text
		m.add(stream.Item{Kind: stream.GroupItem, Group: group, ID: idOf(g.Field("last-delivered-id"))})
		isConsumer := map[string]bool{}
		for _, consumer := range g.Field("consumers").Items {
			name := consumer.Field("name").Text
			isConsumer[string(name)] = true
			m.add(stream.Item{Kind: stream.ConsumerItem, Group: group, Consumer: name})
		}
		for _, p := range g.Field("pending").Items {
			owner := p.Item(1).Text
			if !isConsumer[string(owner)] { // XNACK has released it
				owner = []byte(stream.Unassigned)
			}
			m.add(stream.Item{Kind: stream.PendingItem, Group: group, ID: idOf(p.Item(0)), Consumer: owner, Count: p.Item(3).Int})
		}
	}
	return m
}

// noticeChanges adds the streams of a master whose marks have changed. The work grows with the pending entries, and
// not with the length of a stream.
func (marks streamMarks) noticeChanges(t *tracker, to *notices) (failed error) {
	own := slices.DeleteFunc(slices.Collect(maps.Keys(marks)), func(k key) bool { return !t.shard.has([]byte(k.name)) })
	for keys := range slices.Chunk(own, verifyKeys) {
		var commands client.Commands
		for _, k := range keys { // one more entry shows that more are pending
			commands.Begin("SELECT", 1).Int(int64(t.dbs.own(k.db))).Begin("XINFO", 5).Word("STREAM").Word(k.name).Word("FULL").Word("COUNT").Int(marks[k].pending + 1)
		}
		err := t.Exchange(&commands, func(i int, r client.Reply) {
			if k := keys[i/2]; r.Kind == '*' && describedMark(r) != marks[k] {
				to.add(k.name)
			} else if !isNoStream(r.Err()) { // the end of a stream has its own notice
				failed = cmp.Or(failed, r.Err())
			}
		})
		if err = cmp.Or(err, failed); err != nil {
			return err
		}
	}
	return nil
}

func isNoStream(err error) bool {
	return isWrongType(err) || isRejection(err) && strings.Contains(err.Error(), "no such key")
}
