package vm

// sealedAdvice ends the error for a write to a sealed value.
const sealedAdvice = "of the library, which does not last from call to call; keep state in keys, or declare it inside the function"

// sealedIndex marks a closed upvalue that must not change.
const sealedIndex = -1

// Seal makes all tables and variables read-only that a table reaches, also through functions. The blocks of those
// variables must have ended.
func (s *State) Seal(root *Table) {
	queue := []Value{root.Value()} // a chain of tables may be longer than the stack allows
	add := func(v Value) {
		if s.Spend(1); v.kind == KindTable || v.kind == KindFunction {
			queue = append(queue, v)
		}
	}
	for len(queue) > 0 {
		v := queue[len(queue)-1]
		if queue = queue[:len(queue)-1]; v.kind == KindTable {
			v.Table().seal(add)
		} else {
			v.Function().seal(add)
		}
	}
}

func (t *Table) seal(add func(Value)) {
	if t.frozen {
		return
	}
	if t.frozen, t.sealed = true, true; t.meta != nil {
		add(t.meta.Value())
	}
	for _, v := range t.array {
		add(v)
	}
	for _, n := range t.nodes {
		add(n.key)
		add(n.value)
	}
}

func (f *Function) seal(add func(Value)) {
	for _, u := range f.upvalues {
		if u.index != sealedIndex {
			u.index = sealedIndex
			add(u.value)
		}
	}
}
