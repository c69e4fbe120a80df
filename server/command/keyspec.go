package command

import "kvstore/resp"

// EachKey calls fn for each key that a call names, with the way in which the call uses it.
func (c *Command) EachKey(args [][]byte, fn func(key []byte, use KeyUse)) {
	for i := range c.KeySpecs {
		spec := &c.KeySpecs[i]
		for at, last, step := spec.positions(args); at <= last; at += step {
			if c.keyUseOf != nil {
				fn(args[at], c.keyUseOf(args))
			} else {
				fn(args[at], spec.Use)
			}
		}
	}
}

// positions returns the positions of the keys that the spec finds in a call. There are none if first
// is greater than last.
func (s *KeySpec) positions(args [][]byte) (first, last, step int) {
	switch {
	case s.Find != nil:
		at := s.Find(args)
		if at > 0 && s.Last < 0 {
			return at, len(args) + s.Last, 1
		}
		return max(at, 1), at, 1
	case s.Streams:
		first, n := streamKeys(args)
		return first, first + n - 1, 1
	case s.First >= len(args):
		return 1, 0, 1
	case s.Counted:
		n, ok := resp.ParseInt64(args[s.First])
		if !ok || n < 0 || n > int64((len(args)-1-s.First)/s.Step) {
			return 1, 0, 1
		}
		return s.First + 1, s.First + int(n)*s.Step, s.Step
	case s.Last < 0:
		return s.First, len(args) + s.Last, s.Step
	}
	return s.First, min(s.First+s.Last, len(args)-1), s.Step
}
