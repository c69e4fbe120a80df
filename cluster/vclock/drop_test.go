package vclock

import "testing"

// A value that one object forgets survives a merge with an object that holds it. If the object has
// another value of the same node, the context covers all earlier events of that node.
func TestForgetThenMerge(t *testing.T) {
	for _, c := range []struct {
		name string
		by   Incarnation // the node that made the other value
		kept int
	}{
		{"another node's is beside it", 2, 2},
		{"one of the same node is beside it", 1, 1},
	} {
		var has, forgets, merged Object
		old, latest := Dot{Node: 1, Time: 10}, Dot{Node: c.by, Time: 20}
		for _, w := range []struct {
			o   *Object
			dot Dot
		}{{&has, old}, {&forgets, old}, {&forgets, latest}} {
			if _, err := w.o.Update(w.dot, &Context{}, Sibling{Kind: String}); err != nil {
				t.Fatal(err)
			}
		}
		forgets.Forget(old)
		if len(forgets.Siblings) != 1 || !forgets.Has(latest) {
			t.Errorf("%s: %d values are left", c.name, len(forgets.Siblings))
		}
		if Merge(&merged, &has, &forgets); len(merged.Siblings) != c.kept {
			t.Errorf("%s: merged there are %d values, want %d", c.name, len(merged.Siblings), c.kept)
		}
	}
}

// ForgetOld keeps wanted values, and values that another value of the same node would cover.
func TestForgetOld(t *testing.T) {
	dots := []Dot{{1, 10}, {2, 11}, {3, 12}, {3, 20}, {4, 21}}
	var o Object
	for _, d := range dots {
		if _, err := o.Update(d, &Context{}, Sibling{Kind: String}); err != nil {
			t.Fatal(err)
		}
	}
	wanted := func(d Dot) bool { return d.Node == 2 }
	if some, again := o.ForgetOld(15, wanted), o.ForgetOld(15, wanted); !some || again {
		t.Errorf("something was forgotten: %v, and then %v", some, again)
	}
	for i, d := range dots {
		if has, covered := o.Has(d), o.Context.Covers(d); has != (i > 0) || covered != has {
			t.Errorf("%v: held %v, covered %v", d, has, covered)
		}
	}
}
