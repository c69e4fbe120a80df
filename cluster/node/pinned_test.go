package node

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/backup"
	"kvstore/cluster/gossip"
	"kvstore/cluster/hints"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/forming"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

// pinnedNode starts a node whose identity and ring are fixed. It is the only member.
func pinnedNode(t *testing.T) *Node {
	disk := vfs.NewMem()
	d := datadir.Dir{FS: disk, Path: "data"}.Shared()
	r, err := ring.Decode(pinned.File(t, "one.ring", func() []byte {
		self := ring.Member{ID: 1, Incarnation: 2, Name: "alone", DC: "dc1", Rack: "rack1", Weight: 1, RPC: "127.0.0.1:2", Gossip: "127.0.0.1:3", Client: "127.0.0.1:1"}
		r, _, err := ring.Build(nil, []ring.Member{self}, ring.Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 16, N: 3})
		if err != nil {
			t.Fatal(err)
		}
		return r.Encode()
	}))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(disk.MkdirAll("data"), d.SaveIdentity(datadir.Identity{Node: 1, Incarnation: 2, Boot: "boot", Clean: true}), d.SaveClock(1), d.SaveRing(r)); err != nil {
		t.Fatal(err)
	}
	fields := &op.Op{Name: "fields", Run: func(c *op.Call) { c.Out = fmt.Append(c.Out, c.Collection(op.Hash).Len()) }}
	return openAloneOn(t, disk, func(o *Options) {
		o.Ops = map[string]*op.Op{fields.Name: fields}
		o.Repair.Delay = 200 * 365 * 24 * time.Hour // the pinned versions are from 1970, and no horizon may pass them
	})
}

// bigEndian joins numbers, with the sizes of their types, and bytes.
func bigEndian(fields ...any) (b []byte) {
	for _, f := range fields {
		if n, ok := f.(int); ok {
			f = byte(n)
		}
		b, _ = binary.Append(b, binary.BigEndian, f)
	}
	return b
}

// A node gets the requests that have no codec of their own, and must answer as the release does.
func TestPinnedCalls(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), pinnedNode(t)
	// ask pins an answer. varying are pairs of offsets between which it has times or random numbers; -1 is the end.
	ask := func(name string, method call.Method, body []byte, varying ...int) []byte {
		t.Helper()
		answer, err := n.serve(method, body)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		fixed := bytes.Clone(answer)
		for span := range slices.Chunk(varying, 2) {
			if span[1] < 0 {
				fixed = fixed[:span[0]]
			} else {
				clear(fixed[span[0]:span[1]])
			}
		}
		p.Check(name, fixed)
		return answer
	}
	const (
		at          = hlc.Timestamp(0x018bcfe568000007)
		none, limit = uint64(0), uint32(10)
	)
	token := ring.TokenOf(1, []byte("key"))
	k, part, epoch := replica.Key{Token: token, DB: 1, Name: []byte("key")}, n.Ring().PartitionOf(token), quorum.EpochOf(n.Ring())
	stored, leaf := key.AppendUser(nil, uint64(token), k.DB, k.Name), uint32(token>>storage.SumShift)
	soon(t, "the copies to be whole", func() bool {
		return n.Coordination.Owner.Lacks(part) == 0 && n.Coordination.Votes(part) && n.Repair.Round(t.Context(), []ring.Partition{part})[0].Complete
	})
	soon(t, "the hints to be counted", func() bool {
		answer, _ := n.serve(call.AntiEntropy, bigEndian(10, part))
		return bytes.Equal(answer, []byte{0})
	})
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 9, Time: at}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("value")}); err != nil {
		t.Fatal(err)
	}
	object := o.Append(nil)
	ask("handoff", call.Handoff, hints.AppendItem(nil, &hints.Item{Key: k, Object: object}), 0, 8)
	ask("scan", call.Scan, bigEndian(1, token, token+1, limit))
	ask("count", call.Count, bigEndian(1, uint16(0), uint16(ring.Slots-1)))
	ask("barrier", call.Barrier, bigEndian(epoch, part), 8, 16)
	ask("lead", call.Lead, bigEndian(at, epoch, part), 0, 8)
	ask("thaw", call.Thaw, bigEndian(epoch))

	state := ask("states", call.AntiEntropy, bigEndian(1, part, none), 33, 41)
	doubt, edition, sum := state[33:37], state[37:41], replica.Sum(stored, object)
	text := func(b []byte) []byte { return append([]byte{byte(len(b))}, b...) }
	elements := func(op byte, ranges ...byte) []byte {
		return append(vclock.Elements(nil).Append([]byte{op}, stored), ranges...)
	}
	for _, c := range []struct {
		name string
		body []byte
	}{
		{"sums", bigEndian(2, leaf, leaf+2, uint16(2))},
		{"list", bigEndian(3, edition, none, limit, text(nil), token, token+1)},
		{"split", bigEndian(4, edition, none, token, token+2, uint16(2))},
		{"fetch", bigEndian(5, edition, token, sum)},
		{"pull", bigEndian(6, edition, none, text(stored), token+1)},
		{"push", bigEndian(7, edition, text(stored), text(object))},
		{"agree", bigEndian(8, part, edition, doubt, at-1)},
		{"collect", bigEndian(9, part, at-1)},
		{"hints", bigEndian(10, part)},
		{"handing", bigEndian(14, part)},
		{"lost", bigEndian(15, part)},
		{"known", bigEndian(17, part, none)},
		{"horizon of elements", bigEndian(18, edition, elements(5, 0, 0))},
		{"repair", bigEndian(12, part)},
		{"mark", bigEndian(13, part)},
		{"rebuild", bigEndian(11, leaf, leaf+1)},
	} {
		ask(c.name, call.AntiEntropy, c.body)
	}

	o.Collection.Used = true
	o.Collection.SetElements(vclock.Elements(nil).Append([]byte{byte(vclock.TypeHash), 'f'}, object))
	o.Siblings[0].Kind, o.Siblings[0].Value = vclock.Edit, []byte{byte(vclock.TypeHash)}
	stored = key.AppendUser(nil, uint64(ring.TokenOf(1, []byte("hash"))), 1, []byte("hash"))
	all := vclock.Elements{0, 1}.Append(nil, nil)
	ask("merge elements", call.Elements, append(elements(4, 0, 0), o.AppendPart(nil, o.Collection.Elements)...))
	ask("split elements", call.Elements, elements(1, all...))
	ask("digests of elements", call.Elements, elements(2, all...))
	ask("read elements", call.Elements, elements(3, all...))
	session := func(op byte, rest ...byte) []byte {
		return append(vclock.Elements(nil).Append(bigEndian(op, uint64(5)), stored), rest...)
	}
	ask("pin elements", call.Elements, session(6, 0, 0))
	ask("end the session", call.Elements, session(10, 0, 0))
	ask("flush", call.Flush, bigEndian(2, 3, at))
	ask("flushed", call.Flushed, nil)
	query := wire.Message{Kind: wire.Write, Op: []byte("fields"), Token: ring.TokenOf(1, []byte("hash")), DB: 1, Key: []byte("hash"), R: 1, W: 1, Mode: 1, Proto: 2, Timeout: time.Minute}
	ask("query", call.Query, wire.Append(nil, &query))
	ask("recall", call.Recall, bigEndian(none, none))
	founding := ask("form", call.Form, (&forming.Request{}).Append(bigEndian(uint64(1), uint32(16), uint16(1), uint64(1))), forming.AnswerSize, -1)
	if err := new(gossip.Meta).Decode(founding[forming.AnswerSize:]); err != nil {
		t.Error(err)
	}
	p.Check("report", (&Report{Planned: 1, Waiting: 2, Moving: 3, Copied: 4, Dropping: 5, Keys: 6, AllKeys: 7, Bytes: 8, AllBytes: 9, Rate: 10, Left: time.Second,
		KeyBytes: 11, Free: 12, Stored: 13, Most: 14, Moves: 15, Reason: "reason", Holds: []int64{16}}).append(nil))
}

func TestPinnedSystemRecords(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), pinnedNode(t)
	store := engine.Store{DB: n.Storage}
	(&lostWrites{incarnation: n.id.Incarnation, store: store}).note(5)
	if _, err := n.serve(call.Flush, bigEndian(2, 2, uint64(6))); err != nil {
		t.Fatal(err)
	}
	for _, space := range []byte{0x42, 0x46, 0x48} {
		if err := store.Scan(key.AppendSystem(nil, space, nil), key.AppendSystem(nil, space+1, nil), func(k, value []byte) bool {
			if !bytes.HasSuffix(k, []byte{0x42, 2, 'p'}) { // the purge writes it in the background
				p.Check(fmt.Sprintf("%x", k), bytes.ReplaceAll(value, bigEndian(n.id.Incarnation), []byte("incarnation")))
			}
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
	p.Check("key of marks", marksKey(5))
	p.Check("space of terms", []byte{spaceTerms})
}

func TestPinned020Calls(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), pinnedNode(t)
	step := func(request string) []byte {
		t.Helper()
		answer, err := n.serve(call.Backup, []byte(request))
		if err != nil {
			t.Fatalf("%s: %v", request, err)
		}
		return answer
	}
	check := func(request string) {
		t.Helper()
		p.Check("backup "+request, step(request))
	}
	check(`{"step":"begin","id":5}`)
	soon(t, "the manifest", func() bool {
		var m backup.Manifest
		answer := step(`{"step":"state","id":5}`)
		return json.Unmarshal(answer, &m) == nil && m.Node == "alone"
	})
	check(`{"step":"read","id":5,"file":"ring","offset":8}`)
	check(`{"step":"end","id":5}`)
	answer, err := n.serve(call.Functions, bigEndian(0, uint64(5)))
	if err != nil {
		t.Fatal(err)
	}
	p.Check("functions", answer)
	p.Check("refusal of elements", []byte(op.ErrFull.Error()))
	p.Check("database and name of a journal", append([]byte{replica.Journals}, journal.Name(n.Ring(), 5)...))
}

func TestPinned030Calls(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), pinnedNode(t)
	ask := func(method call.Method, body []byte) []byte {
		t.Helper()
		answer, err := n.serve(method, body)
		if err != nil {
			t.Fatalf("method %d with %x: %v", method, body, err)
		}
		return answer
	}
	epoch, part := quorum.EpochOf(n.Ring()), ring.Partition(5)
	p.Check("prefixes", ask(call.Prefixes, bigEndian(0, uint64(5))))
	p.Check("watch", ask(call.Watch, bigEndian(uint64(7))))
	p.Check("cleared", ask(call.Cleared, bigEndian(epoch, n.id.Node, part)))
	soon(t, "the journals to be known as empty", func() bool { return len(ask(call.Journaled, bigEndian(epoch))) == 0 })
	p.Check("shed", ask(call.AntiEntropy, bigEndian(19)))
	p.Check("without", ask(call.AntiEntropy, bigEndian(20, uint64(7), part))[8:])
	p.Check("hints by a doubled ring", bigEndian(len(ask(call.AntiEntropy, bigEndian(30, 0, epoch, 10, part)))))
	p.Check("links", ask(call.Links, bigEndian(uint64(5), uint64(6))))
	_, err := n.serve(call.Waive, bigEndian(uint64(5)))
	p.Check("waiver of an unknown request is refused", fmt.Append(nil, err != nil))
	for _, step := range []string{"flush", "lull", "journals", "check", "resume"} {
		request := fmt.Appendf(nil, `{"step":%q,"id":5}`, step)
		p.Check("backup "+string(request), ask(call.Backup, request))
	}
}

func TestPinned040Calls(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), pinnedNode(t)
	ask := func(method call.Method, body []byte) []byte {
		t.Helper()
		answer, err := n.serve(method, body)
		if err != nil {
			t.Fatalf("method %d with %x: %v", method, body, err)
		}
		return answer
	}
	token, part := ring.TokenOf(1, []byte("key")), ring.Partition(5)
	soon(t, "the copies to be whole", func() bool { return n.Coordination.Owner.Lacks(n.Ring().PartitionOf(token)) == 0 })
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 9, Time: 7}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("value")}); err != nil {
		t.Fatal(err)
	}
	item := hints.Item{Key: replica.Key{Token: token, DB: 1, Name: []byte("key")}, Object: o.Append(nil)}
	hand := func(name string, method call.Method) {
		a, err := hints.DecodeAnswer(ask(method, hints.AppendItem(nil, &item)), 1)
		p.Check(name, fmt.Append(nil, a.Held, err))
	}
	hand("nearby", call.HandoffNearby)
	item.Object = bigEndian(xxhash.Sum64(item.Object))
	hand("offer", call.HandoffOffer)
	count := bigEndian(0xff, uint16(0), uint16(ring.Slots-1))
	soon(t, "the keys to be counted", func() bool { _, err := n.serve(call.Count, count); return err == nil })
	p.Check("count of all databases", ask(call.Count, count))
	p.Check("repair nearby", ask(call.AntiEntropy, bigEndian(22, part)))
	p.Check("compared", ask(call.AntiEntropy, bigEndian(23, part, uint64(0))))
	p.Check("lag", ask(call.Lag, nil))
	for _, request := range []string{`{"step":"succeeded","at":"2001-09-09T01:46:40Z"}`, `{"step":"drop"}`} {
		p.Check("backups "+request, ask(call.Backups, []byte(request)))
	}
}

func TestPinned050Calls(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), pinnedNode(t)
	ask := func(method call.Method, body []byte) []byte {
		t.Helper()
		answer, err := n.serve(method, body)
		if err != nil {
			t.Fatalf("method %d with %x: %v", method, body, err)
		}
		return answer
	}
	p.Check("release", bigEndian(len(ask(call.Release, bigEndian(uint16(12), uint64(1)))))) // it begins with the newest protocol
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 9, Time: 7}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("value")}); err != nil {
		t.Fatal(err)
	}
	db := key.DatabaseByte(200)
	for _, name := range []string{"{a}key", "{a}other"} {
		k := replica.Key{Token: ring.TokenOf(db, []byte(name)), DB: db, Name: []byte(name)}
		soon(t, "the copy to be whole", func() bool { return n.Coordination.Owner.Lacks(n.Ring().PartitionOf(k.Token)) == 0 })
		ask(call.Handoff, hints.AppendItem(nil, &hints.Item{Key: k, Object: o.Append(nil)}))
	}
	count := bigEndian(0xff, uint16(0), uint16(ring.Slots-1))
	soon(t, "the keys to be counted", func() bool { _, err := n.serve(call.Count, count); return err == nil })
	p.Check("count of all databases", ask(call.Count, count))
	p.Check("scan with a pattern", ask(call.Scan, bigEndian(db, uint64(0), uint64(ring.TokenEnd), uint32(10), 2, []byte("*key")))[1:]) // a flag depends on repair
	p.Check("hold", bigEndian(len(ask(call.Hold, bigEndian(db, db, uint64(5), uint64(0))))))
	p.Check("flush", ask(call.Flush, bigEndian(db, db, uint64(8))))
	p.Check("unhold", ask(call.Unhold, bigEndian(uint64(5))))
	p.Check("flushed", ask(call.Flushed, nil))
	p.Check("readable", ask(call.Readable, nil))
	p.Check("yield without partitions", ask(call.Yield, bigEndian(quorum.EpochOf(n.Ring()))))
	p.Check("apart", ask(call.AntiEntropy, bigEndian(26, uint16(2), uint64(7), uint64(8), ring.Partition(5)))[8:])
}
