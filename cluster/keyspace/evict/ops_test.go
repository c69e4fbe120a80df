package evict

import (
	"slices"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// storedKey runs operations on one object.
type storedKey struct {
	t   *testing.T
	now int64
	vclock.Object
}

func (k *storedKey) run(operation *op.Op, args ...[]byte) (reply string) {
	k.now++
	c := op.Call{Args: slices.Insert(args, 0, []byte(operation.Name))}
	if err := op.RunOn(operation, &c, &k.Object, k.now, func() vclock.Dot { return vclock.Dot{Node: 1, Time: hlc.FromMillis(k.now)} }); err != nil {
		k.t.Fatal(err)
	}
	return string(c.Out)
}

// set returns the argument that names the new version.
func (k *storedKey) set(deadline int64) (version []byte) {
	k.run(&op.Op{Write: true, Run: func(c *op.Call) { c.Put([]byte("v"), deadline) }})
	return appendDot(nil, k.NewestDot())
}

func (k *storedKey) hasValue() bool {
	shown, _ := k.Shown()
	return shown != vclock.TypeNone
}

func TestEvictionSparesALaterWrite(t *testing.T) {
	k, evict := &storedKey{t: t}, Ops()[0]
	old, newest := k.set(0), k.set(0)
	for _, args := range [][][]byte{{old}, {}} {
		if reply := k.run(evict, args...); reply != "" || !k.hasValue() {
			t.Errorf("with %x: %q, the value stays: %v", args, reply, k.hasValue())
		}
	}
	before := k.Clone()
	if reply := k.run(evict, newest); reply != evicted || k.hasValue() || !k.Covers(before) {
		t.Errorf("%q; %+v is no tombstone of %+v", reply, k.Object, before)
	}
	if reply := k.run(evict, newest); reply != "" {
		t.Errorf("the key counts twice: %q", reply)
	}
}

func TestEvictionSparesAKeyThatIsProtectedSinceItsChoice(t *testing.T) {
	k, ops := &storedKey{t: t}, map[string]*op.Op{evictName: Ops()[0]}
	var protected Databases
	Guard(ops, func() Databases { return protected })
	for evictable, want := range []string{evicted, ""} { // the key is in database 0
		version := k.set(0)
		protected = AllBut(evictable)
		if reply := k.run(ops[evictName], version); reply != want || k.hasValue() != (want == "") {
			t.Errorf("database %d may be evicted: %q, the value stays: %v", evictable, reply, k.hasValue())
		}
	}
}

// A node whose clock is behind may still serve the value. Its removal is no eviction.
func TestExpiredValueGoesAfterTheMargin(t *testing.T) {
	const deadline = 5000
	for _, operation := range Ops() {
		k := &storedKey{t: t}
		version := k.set(deadline)
		for _, late := range []int64{expiryMargin.Milliseconds() / 2, 2 * expiryMargin.Milliseconds()} {
			k.now = deadline + late
			if reply := k.run(operation, version); reply != "" || k.hasValue() != (late < expiryMargin.Milliseconds()) {
				t.Errorf("%s, %d ms late: %q, the value stays: %v", operation.Name, late, reply, k.hasValue())
			}
		}
	}
}
