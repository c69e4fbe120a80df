package lua

import (
	"encoding/binary"
	"strings"
	"sync"
	"sync/atomic"

	"kvstore/server/lua/vm"
)

// Library is the code of a FUNCTION LOAD, and the functions that it registers. It is immutable.
type Library struct {
	Name, Code string
	Functions  []*Function

	compiling sync.Mutex
	program   atomic.Pointer[vm.Program] // nil until this node needs it
}

// Function is a function of a library.
type Function struct {
	Name, Description string
	Described         bool // it has a description, which may be empty
	Library           *Library

	flags byte // bit i stands for functionFlags[i]
}

var functionFlags = [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

const (
	flagNoWrites  = 1 << 0
	flagNoCluster = 1 << 3
	flagDescribed = 1 << 7 // only in the stored form
)

// Flags returns the names of the function's flags.
func (f *Function) Flags() (names []string) {
	for i, name := range functionFlags {
		if f.flags>>i&1 != 0 {
			names = append(names, name)
		}
	}
	return names
}

// NoWrites reports whether the function has promised only to read.
func (f *Function) NoWrites() bool { return f.flags&flagNoWrites != 0 }

// Script returns the script that calls the function. The first call at a node compiles the library.
func (f *Function) Script() (*Script, error) {
	program, err := f.Library.compile(func(int) error { return nil }) // the node that loaded it has applied the limit
	return &Script{Shebang: true, NoWrites: f.NoWrites(), NoCluster: f.flags&flagNoCluster != 0, function: f.Name, program: program}, err
}

// Compiled reports whether Function.Script is quick.
func (l *Library) Compiled() bool { return l.program.Load() != nil }

func (l *Library) compile(charge func(bytes int) error) (*vm.Program, error) {
	if l.Compiled() {
		return l.program.Load(), nil
	}
	l.compiling.Lock()
	defer l.compiling.Unlock()
	if !l.Compiled() {
		// The body begins with the end of the first line, so that lines keep their numbers.
		program, err := vm.Compile("@user_function", l.Code[max(strings.IndexByte(l.Code, '\n'), 0):], charge)
		if err != nil {
			return nil, Failure("ERR Error compiling function: " + err.Error())
		}
		l.program.Store(program)
	}
	return l.program.Load(), nil
}

const textNameRule = " names can only contain letters, numbers, or underscores(_) and must be at least one character long"

func isName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r != '_' && (r < '0' || r > '9') && (r|0x20 < 'a' || r|0x20 > 'z') })
}

// libraryName reads the first line of a library: #!lua name=NAME. An error is a Failure.
func libraryName(code string) (name string, err error) {
	line, _, ended := strings.Cut(code, "\n")
	switch {
	case !strings.HasPrefix(line, "#!"):
		return "", Failure("ERR Missing library metadata")
	case !ended || len(line) > maxShebang:
		return "", Failure("ERR Invalid library metadata")
	}
	words, named := strings.Fields(line), false
	for _, word := range words[1:] {
		key, value, found := strings.Cut(word, "=")
		switch {
		case !found || !strings.EqualFold(key, "name"):
			return "", Failure("ERR Invalid metadata value given: " + word)
		case named:
			return "", Failure("ERR Invalid metadata value, name argument was given multiple times")
		}
		if name, named = value, true; len(name) > 1 && name[0] == name[len(name)-1] && strings.ContainsAny(name[:1], `"'`) {
			name = name[1 : len(name)-1]
		}
	}
	switch engine := words[0][len("#!"):]; {
	case !named:
		return "", Failure("ERR Library name was not given")
	case !isName(name):
		return "", Failure("ERR Library" + textNameRule)
	case !strings.EqualFold(engine, "lua"):
		return "", Failure("ERR Engine '" + engine + "' not found")
	}
	return name, nil
}

// encode returns the stored form of the library. It has the functions, so that other nodes know them
// without running the code. Numbers have 4 bytes, big-endian, and each text follows its length:
//
//	code ‖ for each function: flags, 1 byte ‖ name ‖ description
func (l *Library) encode() string {
	text := func(b []byte, s string) []byte { return append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...) }
	b := text(nil, l.Code)
	for _, f := range l.Functions {
		if b = append(b, f.flags); f.Described {
			b[len(b)-1] |= flagDescribed
		}
		b = text(text(b, f.Name), f.Description)
	}
	return string(b)
}

// decodeLibrary is the reverse of encode. It returns nil for anything else.
func decodeLibrary(name, stored string) *Library {
	ok := true
	text := func() (s string) {
		if ok = ok && len(stored) >= 4 && int(binary.BigEndian.Uint32([]byte(stored[:4]))) <= len(stored)-4; ok {
			end := 4 + int(binary.BigEndian.Uint32([]byte(stored[:4])))
			s, stored = stored[4:end], stored[end:]
		}
		return s
	}
	l := &Library{Name: name, Code: text()}
	for ok && stored != "" {
		f := &Function{Library: l, flags: stored[0] &^ flagDescribed, Described: stored[0]&flagDescribed != 0}
		stored = stored[1:]
		f.Name, f.Description = text(), text()
		l.Functions = append(l.Functions, f)
	}
	if !ok {
		return nil
	}
	return l
}
