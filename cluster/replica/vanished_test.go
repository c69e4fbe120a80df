package replica

import (
	"testing"

	"kvstore/cluster/vclock"
)

func TestFlushedWritesAreRemembered(t *testing.T) {
	r := New(newDisk(), Options{Workers: 1})
	defer r.Close()
	loaded, purged, unwritten := named("a", 1), named("b", 2), named("c", 3)
	for _, k := range []Key{loaded, purged} {
		if err := apply(t, r, k, 10, "x"); err != nil {
			t.Fatal(err)
		}
	}
	r.Flush(0, 20)
	if value(r, loaded) != "" || r.Vanished(loaded.Token) != 10 {
		t.Errorf("a key whose record is still there has vanished at %d", r.Vanished(loaded.Token))
	}
	if _, err := r.Purge(func() bool { return false }); err != nil || r.Vanished(purged.Token) != 10 || r.Vanished(unwritten.Token) != 0 {
		t.Errorf("after the purge: %d for a flushed key, %d for another one, %v", r.Vanished(purged.Token), r.Vanished(unwritten.Token), err)
	}
	if r.NoteVanished(5); r.Vanished(unwritten.Token) != 5 {
		t.Error("a flush before the start is forgotten")
	}
}

func TestUpkeepVanishesUnnoticed(t *testing.T) {
	var v vanished
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 20}, nil, vclock.Sibling{Kind: vclock.Tombstone}); err != nil {
		t.Fatal(err)
	}
	o.NoteUpkeep(10)
	if v.note(1, &o); v.of(1).Load() != 10 {
		t.Errorf("a write at 10, whose end was written at 20, has vanished at %d", v.of(1).Load())
	}
}

func TestWriteThatAFlushOvertakesIsRemembered(t *testing.T) {
	r, k := New(newDisk(), Options{Workers: 1}), named("a", 1)
	defer r.Close()
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 10}, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
		t.Fatal(err)
	}
	if r.Flush(0, 20); !r.Forget(k, &o) || r.Vanished(k.Token) != 10 {
		t.Errorf("a write at 10 has vanished at %d", r.Vanished(k.Token))
	}
}
