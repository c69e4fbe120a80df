package vclock

import (
	"testing"

	"kvstore/cluster/vclock/hlc"
)

// One node writes the tombstone of an expired value, while another one sets the key.
func TestUpkeepYieldsToAConcurrentWrite(t *testing.T) {
	write := func(o *Object, node Incarnation, millis int64, s Sibling) {
		if _, err := o.Update(Dot{node, hlc.FromMillis(millis)}, nil, s); err != nil {
			t.Fatal(err)
		}
	}
	var here, merged, decoded Object
	write(&here, 1, 10, Sibling{Kind: String, Value: []byte("old"), Deadline: 12})
	there, changed := here.Clone(), here.Changed()
	write(there, 2, 15, Sibling{Kind: String, Value: []byte("new"), Deadline: 100})
	write(&here, 1, 20, Sibling{Kind: Tombstone})
	here.NoteUpkeep(changed)
	if err := decoded.Decode(here.Append(nil)); err != nil || decoded.Changed() != changed {
		t.Fatalf("the tombstone is stored as %+v, %v", decoded, err)
	}
	Merge(&merged, &decoded, there)
	_, kind, deadline, _ := PeekNewest(merged.Append(nil))
	if v := merged.Value(30, nil); string(v.Data) != "new" || v.Deadline != 100 || kind != String || deadline != 100 {
		t.Errorf("GET sees %+v, and a scan a %v until %d", v, kind, deadline)
	}
}
