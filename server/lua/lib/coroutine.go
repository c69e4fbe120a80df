package lib

import "kvstore/server/lua/vm"

func coroutineLibrary(s *vm.State) *vm.Table {
	return Functions{
		"resume": resume, "wrap": wrap, "yield": vm.Yield,
		"create": func(s *vm.State) int { return s.Return(newCoroutine(s).Value()) },
		"status": func(s *vm.State) int { return s.Return(vm.String(coroutineArg(s).Status())) },
		"running": func(s *vm.State) int {
			if s.IsMain() {
				return s.Return(vm.Value{})
			}
			return s.Return(s.Value())
		},
	}.Table(s)
}

func newCoroutine(s *vm.State) *vm.State {
	f := s.Arg(1).Function()
	s.Check(f != nil && !f.IsNative(), 1, "Lua function expected")
	return s.NewCoroutine(f.Value())
}

func coroutineArg(s *vm.State) *vm.State {
	co := s.Arg(1).Thread()
	s.Check(co != nil, 1, "coroutine expected")
	return co
}

func resume(s *vm.State) int {
	n, err := s.Resume(coroutineArg(s), s.Top()-1)
	if err != nil {
		return s.Return(vm.Bool(false), err.Value)
	}
	s.Insert(2, vm.Bool(true))
	return n + 1
}

func wrap(s *vm.State) int {
	co := newCoroutine(s)
	return s.Return(s.NewNative(func(s *vm.State) int {
		n, err := s.Resume(co, s.Top())
		if err != nil {
			throwFrom(s, 1, err.Value)
		}
		return n
	}, co.Value()))
}
