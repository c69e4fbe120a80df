package replica

import (
	"errors"
	"fmt"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// siblings returns an object with one value for each of the given times, each from another node.
func siblings(t *testing.T, at ...hlc.Timestamp) (o vclock.Object) {
	t.Helper()
	for _, at := range at {
		if _, err := o.Update(vclock.Dot{Node: vclock.Incarnation(at), Time: at}, &vclock.Context{}, vclock.Sibling{Kind: vclock.String}); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

// Old values of a record are replaced by another replica's, even beside newer ones.
func TestMendReplacesOldSiblings(t *testing.T) {
	for _, c := range []struct {
		held, other []hlc.Timestamp
		yields      hlc.Timestamp
		want        []hlc.Timestamp
	}{
		{held: []hlc.Timestamp{10, 30}, other: []hlc.Timestamp{30}, yields: 20, want: []hlc.Timestamp{30}},
		{held: []hlc.Timestamp{10, 30}, other: []hlc.Timestamp{40}, yields: 20, want: []hlc.Timestamp{30, 40}},
		{held: []hlc.Timestamp{10, 30}, other: []hlc.Timestamp{10}, yields: 20, want: []hlc.Timestamp{10, 30}},
		{held: []hlc.Timestamp{10, 15, 30}, other: []hlc.Timestamp{15, 25}, yields: 20, want: []hlc.Timestamp{15, 25, 30}},
		{held: []hlc.Timestamp{10}, other: []hlc.Timestamp{15}, yields: 20, want: []hlc.Timestamp{15}},
		{held: []hlc.Timestamp{10, 30}, other: []hlc.Timestamp{40}, yields: 0, want: []hlc.Timestamp{10, 30, 40}},
		{held: nil, other: []hlc.Timestamp{10}, yields: 20, want: []hlc.Timestamp{10}},
	} {
		d := newDisk()
		r, k := New(d, Options{Workers: 1}), key.AppendUser(nil, 1, 0, []byte("key"))
		for i, at := range [][]hlc.Timestamp{c.held, c.other} {
			o := siblings(t, at...)
			if err := r.Repair([]Record{{Key: k, Value: o.Append(nil)}}, hlc.Timestamp(i)*c.yields); err != nil {
				t.Fatal(err)
			}
		}
		r.Close()
		stored, _, _ := d.Get(nil, k)
		var o vclock.Object
		if err := o.Decode(stored); err != nil {
			t.Fatal(err)
		}
		var got []hlc.Timestamp
		for i := range o.Siblings {
			got = append(got, o.Siblings[i].Time)
		}
		if fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%v of which what is up to %d yields to %v: %v, want %v", c.held, c.yields, c.other, got, c.want)
		}
	}
}

// A record of a newer release is not damaged, so no other replica's record replaces it.
func TestMendKeepsNewerFormat(t *testing.T) {
	for name, c := range map[string]struct {
		held     string
		replaced bool
	}{"newer": {"\x44 of a newer release", false}, "damaged": {"\xff\xff", true}} {
		d := newDisk()
		r, k := New(d, Options{Workers: 1}), key.AppendUser(nil, 1, 0, []byte("key"))
		if err := d.Set(k, []byte(c.held), 0); err != nil {
			t.Fatal(err)
		}
		o := siblings(t, 10)
		err := r.Repair([]Record{{Key: k, Value: o.Append(nil)}}, 0)
		r.Close()
		if stored, _, _ := d.Get(nil, k); (string(stored) != c.held) != c.replaced || errors.Is(err, vclock.ErrNewer) == c.replaced {
			t.Errorf("%s: %q is stored, %v", name, stored, err)
		}
	}
}
