package lib

import (
	"maps"
	"math/rand/v2"
	"slices"

	"kvstore/server/lua/vm"
)

// Libraries is the state that the libraries of one machine keep during a run.
type Libraries struct {
	random generator
	json   jsonOptions
}

// Open defines all libraries in the globals.
func Open(s *vm.State) *Libraries {
	l := &Libraries{}
	openGlobals(s)
	text := stringLibrary(s)
	s.StringMeta = s.NewTable(0, 1)
	s.StringMeta.SetField(s, "__index", text.Value())
	for name, t := range map[string]*vm.Table{
		"string": text, "table": tableLibrary(s), "math": mathLibrary(s, &l.random), "coroutine": coroutineLibrary(s),
		"bit": bitLibrary(s), "cjson": jsonLibrary(s, &l.json), "cmsgpack": msgpackLibrary(s), "struct": structLibrary(s),
	} {
		s.Globals.SetField(s, name, t.Value())
	}
	l.Reset(rand.Uint64())
	return l
}

// Reset prepares the libraries for a run, so that no script affects the next one. seed determines
// the numbers of math.random.
func (l *Libraries) Reset(seed uint64) { l.random, l.json = generator(seed), defaultJSON }

// Functions are the functions of a library by name.
type Functions map[string]vm.Native

// Table returns a new table with the functions.
func (fs Functions) Table(s *vm.State) *vm.Table {
	t := s.NewTable(0, len(fs))
	fs.addTo(s, t)
	return t
}

func (fs Functions) addTo(s *vm.State, t *vm.Table) {
	for _, name := range slices.Sorted(maps.Keys(fs)) {
		t.SetField(s, name, s.NewNative(fs[name]))
	}
}

// checkStack raises an error unless the Native may push n more values.
func checkStack(s *vm.State, n int, problem string) {
	if s.Top()+n > vm.MaxResults {
		s.Fail("stack overflow (%s)", problem)
	}
	s.Spend(n)
}

// optionArg returns the position of argument i among the options. The first is the default.
func optionArg(s *vm.State, i int, options ...string) int {
	name := s.StringArgOr(i, options[0])
	at := slices.Index(options, name)
	if at < 0 {
		s.Check(false, i, "invalid option '"+name+"'")
	}
	return at
}

func isDigit(c byte) bool { return c-'0' < 10 }

// byteAt returns text[i], or 0 outside of text.
func byteAt(text string, i int) byte {
	if uint(i) < uint(len(text)) {
		return text[i]
	}
	return 0
}
