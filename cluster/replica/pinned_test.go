package replica

import (
	"slices"
	"testing"

	"kvstore/cluster/types/collection"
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
