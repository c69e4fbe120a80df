package lib

import "kvstore/server/lua/vm"

func tableLibrary(s *vm.State) *vm.Table {
	return Functions{
		"concat": concat, "insert": insert, "remove": remove, "sort": sortItems,
		"maxn": maxn, "foreach": foreach, "foreachi": foreachi,
		"getn": func(s *vm.State) int { return s.Return(vm.Int(s.TableArg(1).Len(s))) },
	}.Table(s)
}

// list is a table as a sequence. Each access is a step.
type list struct {
	s *vm.State
	t *vm.Table
}

// listArg returns the first argument and its length.
func listArg(s *vm.State) (list, int) {
	t := s.TableArg(1)
	return list{s, t}, t.Len(s)
}

func (l list) get(i int) vm.Value {
	l.s.Spend(1)
	return l.t.Get(l.s, vm.Int(i))
}

func (l list) set(i int, v vm.Value) { l.t.Set(l.s, vm.Int(i), v) }

func concat(s *vm.State) int {
	separator, b := s.StringArgOr(2, ""), s.Buffer(nil)
	l, n := listArg(s)
	for i, last := s.IntArgOr(3, 1), s.IntArgOr(4, n); i <= last; i++ {
		v := l.get(i)
		if !v.IsText() {
			s.Fail("invalid value (%s) at index %d in table for 'concat'", v.Kind(), i)
		}
		if b.Add(v.String()); i < last {
			b.Add(separator)
		}
	}
	return s.Return(b.Value())
}

func insert(s *vm.State) int {
	l, n := listArg(s)
	at := n + 1
	if s.Top() == 3 {
		at = s.IntArg(2)
	} else if s.Top() != 2 {
		s.Fail("wrong number of arguments to 'insert'")
	}
	for i := n; i >= at; i-- {
		l.set(i+1, l.get(i))
	}
	l.set(at, s.Arg(s.Top()))
	return 0
}

func remove(s *vm.State) int {
	l, n := listArg(s)
	at := s.IntArgOr(2, n)
	if at < 1 || at > n {
		return 0
	}
	for s.Push(l.get(at)); at < n; at++ {
		l.set(at, l.get(at+1))
	}
	l.set(n, vm.Value{})
	return 1
}

func maxn(s *vm.State) int {
	largest := 0.0
	for key := range s.TableArg(1).All(s) {
		if key.Kind() == vm.KindNumber {
			largest = max(largest, key.Num())
		}
	}
	return s.Return(vm.Number(largest))
}

func foreach(s *vm.State) int {
	t, f := s.TableArg(1), s.TypedArg(2, vm.KindFunction)
	for key, v := range t.All(s) {
		if result := s.Call(f, key, v); !result.IsNil() {
			return s.Return(result)
		}
	}
	return 0
}

func foreachi(s *vm.State) int {
	l, n := listArg(s)
	f := s.TypedArg(2, vm.KindFunction)
	for i := 1; i <= n; i++ {
		if result := s.Call(f, vm.Int(i), l.get(i)); !result.IsNil() {
			return s.Return(result)
		}
	}
	return 0
}

func sortItems(s *vm.State) int {
	l, n := listArg(s)
	if !s.Arg(2).IsNil() {
		s.TypedArg(2, vm.KindFunction)
	}
	sorter{l, s.Arg(2)}.sort(1, n)
	return 0
}

// sorter is quicksort around the median of three, so equal items end in the same order as in Redis.
type sorter struct {
	list
	compare vm.Value
}

func (q sorter) less(a, b vm.Value) bool {
	if q.compare.IsNil() {
		return q.s.Less(a, b)
	}
	return q.s.Call(q.compare, a, b).Truth()
}

func (q sorter) swap(i, j int) {
	a, b := q.get(i), q.get(j)
	q.set(i, b)
	q.set(j, a)
}

// order swaps two items if they are out of order, and reports whether they were.
func (q sorter) order(i, j int) bool {
	wrong := q.less(q.get(j), q.get(i))
	if wrong {
		q.swap(i, j)
	}
	return wrong
}

func (q sorter) sort(first, last int) {
	for first < last {
		middle := (first + last) / 2
		if q.order(first, last); middle > first && !q.order(first, middle) {
			q.order(middle, last)
		}
		if last-first <= 2 {
			return
		}
		// Only the smaller part recurses, which bounds the depth.
		if at := q.partition(first, middle, last); at-first < last-at {
			q.sort(first, at-1)
			first = at + 1
		} else {
			q.sort(at+1, last)
			last = at - 1
		}
	}
}

// partition moves the middle item to its final position, which it returns.
func (q sorter) partition(first, middle, last int) int {
	pivot := q.get(middle)
	q.s.Push(pivot)
	q.swap(middle, last-1)
	for i, j := first+1, last-2; ; i, j = i+1, j-1 {
		for ; q.less(q.get(i), pivot); i++ {
			q.checkOrder(i <= last)
		}
		for ; q.less(pivot, q.get(j)); j-- {
			q.checkOrder(j >= first)
		}
		if j < i {
			q.s.Pop()
			q.swap(last-1, i)
			return i
		}
		q.swap(i, j)
	}
}

func (q sorter) checkOrder(ok bool) {
	if !ok {
		q.s.Fail("invalid order function for sorting")
	}
}
