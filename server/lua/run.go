package lua

import (
	"math/rand/v2"

	"github.com/tidwall/redcon"

	"kvstore/server/lua/lib"
	"kvstore/server/lua/vm"
)

// Host is the transaction in which a script runs. An error of any method ends the run, and the
// script cannot catch it.
type Host interface {
	// Call runs a command and appends its reply, in the given protocol. It must not keep args.
	// ignored says that the script sees only whether the reply is an error.
	Call(out []byte, proto uint8, args [][]byte, ignored bool) ([]byte, error)
	// Permits reports whether a command exists, and whether the client may run it.
	Permits(args [][]byte) (known, permitted bool)
	// Work announces steps of computation, which take a few nanoseconds each.
	Work(steps int) error
	// Detached reports whether the run may take long.
	Detached() bool
	// Detach returns an error unless the run is detached.
	Detach() error
}

// Input is what a client passes to a script.
type Input struct {
	Command    [][]byte // the whole call, for FUNCTION STATS
	Keys, Args [][]byte
	Proto      uint8 // of the reply
}

// keptBuffer is the largest buffer that a runner keeps after a command.
const keptBuffer = 64 << 10

// runner is a machine with the globals of Redis.
type runner struct {
	meter
	machine    *vm.Machine
	libraries  *lib.Libraries
	keys, argv vm.List
	proto      uint8 // of redis.setresp

	libraryGlobals *vm.Table     // nil in a runner of scripts
	body           *registration // nil unless the body of a library runs

	// The buffers of redis.call.
	args        [][]byte
	text, reply []byte
}

// newRunner returns a runner of scripts, or of functions. These get their keys and arguments as parameters.
func newRunner(e *Engine, functions bool) *runner {
	r := &runner{}
	r.machine = vm.New(func(s *vm.State) {
		r.libraries = lib.Open(s)
		setLibrary(s, s.Globals, r.library(s, e.options.Version))
		if functions {
			r.libraryGlobals = r.bodyGlobals(s)
		} else {
			s.Globals.SetField(s, "KEYS", r.keys.Value())
			s.Globals.SetField(s, "ARGV", r.argv.Value())
		}
		refuseUnknown(s, s.Globals)
	})
	return r
}

// libraryNames are the names of the library in Redis and in Valkey.
var libraryNames = []string{"redis", "server"}

func setLibrary(s *vm.State, globals, library *vm.Table) {
	for _, name := range libraryNames {
		globals.SetField(s, name, library.Value())
	}
}

// refuseUnknown makes it an error to read a field that a table lacks.
func refuseUnknown(s *vm.State, t *vm.Table) {
	t.SetMetatable(s, lib.Functions{"__index": func(s *vm.State) int {
		s.Fail("Script attempted to access nonexistent global variable '%.200s'", s.StringArg(2))
		return 0
	}}.Table(s))
}

// Run runs a script and appends its reply to out. An error that the script raises is a reply; as in
// Redis, the writes before it count. Run returns an error of the host, or a Failure if the engine
// has stopped the script. The caller must discard the writes then.
func (e *Engine) Run(out []byte, script *Script, in Input, host Host) ([]byte, error) {
	runners := &e.runners
	if script.function != "" {
		runners = &e.functionRunners
	}
	r := runners.Get().(*runner)
	r.begin(e, host, script, in.Command)
	r.proto = 2
	r.libraries.Reset(rand.Uint64())
	err := r.machine.Run(&r.meter, func(s *vm.State) {
		r.keys.Fill(s, in.Keys)
		r.argv.Fill(s, in.Args)
		if raised := r.start(s, script); raised != nil {
			s.Push(raised.Value)
			message := errorMessage(s, raised.Value)
			s.Alloc(2 * len(message)) // with its position, and in the reply
			out = redcon.AppendError(out, script.errorText(message, raised))
			return
		}
		w := replyWriter{Buffer: s.Buffer(out), s: s, proto: in.Proto, booleans: r.proto == 3}
		w.value(s.Arg(1), 0)
		out = w.Bytes()
	})
	r.end(err)
	r.keys.Clear()
	r.argv.Clear()
	r.trimBuffers()
	runners.Put(r)
	return out, err
}

// start runs a script. Its results replace the stack.
func (r *runner) start(s *vm.State, script *Script) *vm.Error {
	if script.function != "" {
		return r.callFunction(s, script)
	}
	s.Push(s.Load(script.program))
	return s.Protect(1)
}

// errorMessage returns the error reply for a raised value.
func errorMessage(s *vm.State, v vm.Value) string {
	if v.Kind() != vm.KindTable {
		return "ERR " + v.String()
	}
	if text := v.Table().Get(s, keyErr); text.IsText() {
		return text.String()
	}
	return "ERR unknown error"
}

func (r *runner) trimBuffers() {
	const sliceSize = 24
	if cap(r.text)+cap(r.reply)+sliceSize*cap(r.args) > keptBuffer {
		r.args, r.text, r.reply = nil, nil, nil
	}
}
