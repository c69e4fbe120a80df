package replica

import (
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
	"kvstore/tests/pinned"
)

func TestPinnedStrictExchange(t *testing.T) {
	p, k := pinned.Open(t), Key{Token: 0x0102030405060708, DB: 1, Name: []byte("key")}
	var sent []byte
	peer := func(request []byte) ([]byte, error) {
		sent = slices.Clone(request)
		clear(sent[3:11]) // the random id of the session, behind two lengths and the operation
		return nil, nil
	}
	x := exchange{key: k, source: peer, target: peer}
	if err := x.install(0, []byte("head")); err != nil {
		t.Fatal(err)
	}
	p.Check("install", sent)
	for _, r := range []struct {
		name   string
		op     byte
		ranges []collection.Range
	}{{"pin", opPin, nil}, {"stage", opStage, []collection.Range{{}}}, {"build", opBuild, nil}, {"end", opEnd, nil}} {
		if _, err := inSession(peer)(appendRequest(r.op, k, r.ranges)); err != nil {
			t.Fatal(err)
		}
		p.Check(r.name, sent)
	}
}

func TestPinned020Awaited(t *testing.T) {
	echo := func(request []byte) ([]byte, error) { return request, nil }
	request, _ := Awaited(echo)(appendRequest(opMerge, Key{Token: 2, DB: 1, Name: []byte("key")}, nil))
	pinned.Open(t).Check("request", request)
}

// Tables keep the heads and tags of records, and the log and the manifest keep tallies.
func TestPinned030Heads(t *testing.T) {
	p, dot := pinned.Open(t), vclock.Dot{Node: 0xa1, Time: 0x018bcfe568000007}
	stored := key.AppendUser(nil, 0x0102030405060708, 1, []byte("key"))
	object := func(term vclock.Term, s vclock.Sibling) *vclock.Object {
		s.Dot = dot
		return &vclock.Object{Strict: vclock.Strict{Term: term}, Context: vclock.Context{Entries: []vclock.Dot{dot}}, Siblings: []vclock.Sibling{s}}
	}
	expiring := object(0, vclock.Sibling{Kind: vclock.String, Value: []byte("v"), Deadline: 4e12}).Append(nil)
	deleted := object(0, vclock.Sibling{Kind: vclock.Tombstone}).Append(nil)
	hash := object(0, vclock.Sibling{Kind: vclock.Edit, Value: []byte{byte(vclock.TypeHash)}})
	hash.Collection.Used, hash.Collection.Extended = true, true
	hash.Collection.SetElements(vclock.Elements(nil).Append([]byte{byte(vclock.TypeHash), 'a'}, expiring).Append([]byte{byte(vclock.TypeHash), 'b'}, deleted))
	for name, record := range map[string][]byte{
		"expiring": expiring, "deleted": deleted, "hash": hash.Append(nil), "unreadable": {0xff},
		"strict": object(7, vclock.Sibling{Kind: vclock.String, Value: make([]byte, 300)}).Append(nil),
	} {
		p.Check("head, "+name, new(Head).describe(nil, stored, record)) // an outline may follow
		p.Check("tags, "+name, fmt.Appendf(nil, "%x", Describer{}.Tags(stored, record)))
		p.Check("tally, "+name, tallyOfNew(stored, record, 5))
	}
}

// The head of a long string ends with its outline.
func TestPinned040Heads(t *testing.T) {
	p, dot := pinned.Open(t), vclock.Dot{Node: 0xa1, Time: 0x018bcfe568000007}
	stored := key.AppendUser(nil, 0x0102030405060708, 1, []byte("key"))
	for name, term := range map[string]vclock.Term{"plain": 0, "strict": 7} {
		o := vclock.Object{Strict: vclock.Strict{Term: term}, Context: vclock.Context{Entries: []vclock.Dot{dot}},
			Siblings: []vclock.Sibling{{Dot: dot, Kind: vclock.String, Value: make([]byte, 4000), Deadline: 4e12}}}
		p.Check(name, Describer{}.AppendHead(nil, stored, o.Append(nil)))
	}
}

func TestPinned050Heads(t *testing.T) {
	p, dot := pinned.Open(t), vclock.Dot{Node: 0xa1, Time: 0x018bcfe568000007}
	object := func(s vclock.Sibling) *vclock.Object {
		s.Dot = dot
		return &vclock.Object{Context: vclock.Context{Entries: []vclock.Dot{dot}}, Siblings: []vclock.Sibling{s}}
	}
	lasting := object(vclock.Sibling{Kind: vclock.String, Value: []byte("v")}).Append(nil)
	expiring := object(vclock.Sibling{Kind: vclock.String, Value: []byte("v"), Deadline: 4e12}).Append(nil)
	for _, db := range []int{16, 252} {
		stored := key.AppendUser(nil, 0x0102030405060708, key.DatabaseByte(db), []byte("key"))
		p.Check(fmt.Sprint("key in database ", db), stored)
		p.Check(fmt.Sprint("tags in database ", db), fmt.Appendf(nil, "%x", Describer{}.Tags(stored, expiring)))
		p.Check(fmt.Sprint("tally in database ", db), tallyOfNew(stored, expiring, 5))
	}
	hash, h := object(vclock.Sibling{Kind: vclock.Edit, Value: []byte{byte(vclock.TypeHash)}}), new(Head)
	hash.Collection.Used, hash.Collection.Extended = true, true
	hash.Collection.SetElements(vclock.Elements(nil).Append([]byte{byte(vclock.TypeHash), 'a'}, expiring).Append([]byte{byte(vclock.TypeSet), 'b'}, lasting))
	if p.Check("doubtful", h.describe(nil, key.AppendUser(nil, 1, 1, []byte("key")), hash.Append(nil))); !h.Doubtful {
		t.Error("the head is not doubtful")
	}
}

func TestPinned080Dates(t *testing.T) {
	p, none, timed, later := pinned.Open(t), &Head{}, &Head{Deadline: 2e12 + 1}, &Head{Deadline: 2e12 + 3000, FieldEnd: 2e12 - 500}
	p.Check("new", appendDates(nil, 300, 2, none, timed))
	p.Check("moved, with a field", appendDates(nil, 300, 2, timed, later))
	p.Check("removed", appendDates(nil, 300, 2, later, none))
}

// sevens is a store whose leaves all have the sum 7.
type sevens struct{}

func (sevens) LeafSum(uint64) (sum uint64, exact bool) { return 7, true }
func (sevens) PrefetchWrites([]uint64)                 {}

func TestPinned0100Proofs(t *testing.T) {
	p, r := pinned.Open(t), new(Replica)
	r.leaves = sevens{}
	for _, row := range []struct {
		name string
		base Head
	}{
		{"no base", Head{}},
		{"deleted", Head{Bytes: 40, Sum: 1, Newest: vclock.Dot{Time: 2}, Deleted: true}},
		{"collection", Head{Bytes: 300, Sum: 1, Newest: vclock.Dot{Time: 2}, Collection: true, Deadline: 3, Removed: 4, FieldEnd: 5}},
	} {
		s := Scratch{ProofTo: new([]byte), stored: []byte("base"), before: row.base, after: Head{Sum: 0x100}}
		r.giveProof(&s, Key{}, []byte("write"))
		p.Check(row.name, *s.ProofTo)
	}
}
