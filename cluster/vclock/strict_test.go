package vclock_test

import (
	"bytes"
	"errors"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// ascendingVersions returns objects of which each replaces those before it.
func ascendingVersions(t *testing.T) (all []*vclock.Object) {
	for i, v := range []struct {
		vclock.Strict
		at hlc.Timestamp
	}{
		{vclock.Strict{}, 90},
		{vclock.Strict{Term: 1}, 50},
		{vclock.Strict{Term: 1, Inherited: true}, 60},
		{vclock.Strict{Term: 300, Incidental: true}, 20},
		{vclock.Strict{Term: 300, Carried: 30}, 10},
	} {
		o := &vclock.Object{Strict: v.Strict, Collection: vclock.Collection{Used: i == 3}}
		if _, err := o.Update(vclock.Dot{Node: vclock.Incarnation(i), Time: v.at}, nil, vclock.Sibling{Kind: vclock.String, Deadline: 7}); err != nil {
			t.Fatal(err)
		}
		all = append(all, o)
	}
	return all
}

func TestStrictObjectsReplaceEachOtherWhole(t *testing.T) {
	all := ascendingVersions(t)
	var merged vclock.Object
	for i, a := range all {
		for j, b := range all {
			if vclock.Merge(&merged, a, b); !bytes.Equal(merged.Append(nil), all[max(i, j)].Append(nil)) || a.Covers(b) != (i >= j) {
				t.Errorf("%d and %d merge to %+v; covers: %v", i, j, merged, a.Covers(b))
			}
		}
	}
}

func TestStrictForm(t *testing.T) {
	var got vclock.Object
	for _, o := range ascendingVersions(t) {
		b := o.Append(nil)
		if err := got.Decode(b); err != nil || got.Strict != o.Strict || got.Digest() != vclock.DigestOf(b) {
			t.Errorf("%x decodes to %+v, %v", b, got, err)
		}
		if dot, _, deadline, err := vclock.PeekNewest(b); err != nil || dot != o.Newest().Dot || deadline != 7 {
			t.Errorf("%x has the newest sibling %v until %d, %v", b, dot, deadline, err)
		}
		for n := range b {
			if got.Decode(b[:n]) == nil {
				t.Errorf("%x is accepted", b[:n])
			}
		}
	}
	plain := ascendingVersions(t)[0].Append(nil)
	for _, prefix := range []string{"\x50\x00", "\x50\x01\x50\x01", "\x50\x80\x80\x80\x80\x10", "\x51\x01\x00\x00\x00\x00\x00\x00\x00\x00"} {
		if err := got.Decode(append([]byte(prefix), plain...)); !errors.Is(err, vclock.ErrCorrupt) {
			t.Errorf("prefix %x: %v", prefix, err)
		}
	}
}
