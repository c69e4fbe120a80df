package lua

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kvstore/server/lua/lib"
	"kvstore/server/lua/vm"
)

const (
	// MaxLibraries bounds the bytes of all libraries together, as their Store does.
	MaxLibraries = 4 << 20
	// maxBodySteps ends the body of a library after a few tenths of a second. Unlike a time, it does not
	// depend on how busy the node is.
	maxBodySteps = 50_000_000
)

// ErrLibrariesTooLarge refuses what cannot fit into MaxLibraries.
const ErrLibrariesTooLarge Failure = "ERR all libraries of functions together would exceed 4 MiB"

const errBodyTimeout Failure = "ERR Error registering functions: ERR FUNCTION LOAD timeout"

// NewLibrary compiles a library and runs its body, to learn its functions. An error is a Failure, or that
// of ctx.
func (e *Engine) NewLibrary(ctx context.Context, code []byte) (l *Library, err error) {
	if len(code) > MaxLibraries {
		return nil, ErrLibrariesTooLarge
	}
	l = &Library{Code: string(code)}
	if l.Name, err = libraryName(l.Code); err != nil {
		return nil, err
	}
	e.compiling.Lock()
	program, err := l.compile(chargeUpTo(e.limits.Load().Cache))
	e.compiling.Unlock()
	if err != nil {
		return nil, err
	}
	r, body := e.functionRunners.Get().(*runner), &registration{library: l}
	defer e.functionRunners.Put(r)
	r.begin(e, &bodyHost{ctx: ctx}, nil, nil)
	err = r.machine.Run(&r.meter, func(s *vm.State) {
		if raised := r.runBody(s, program, body); raised != nil {
			s.Push(raised.Value)
			message := errorMessage(s, raised.Value)
			s.Abort(Failure("ERR Error registering functions: " + message[:min(len(message), maxShebang)]))
		}
	})
	switch r.end(err); {
	case err == ErrTime:
		return nil, errBodyTimeout
	case err == nil && len(l.Functions) == 0:
		return nil, Failure("ERR No functions registered")
	}
	return l, err
}

// bodyHost is the Host of FUNCTION LOAD. The body of a library cannot reach commands.
type bodyHost struct {
	ctx   context.Context
	steps int
}

func (*bodyHost) Call([]byte, uint8, [][]byte, bool) ([]byte, error) {
	return nil, errors.ErrUnsupported
}
func (*bodyHost) Permits([][]byte) (known, permitted bool) { return false, false }
func (*bodyHost) Detached() bool                           { return true }
func (*bodyHost) Detach() error                            { return nil }

func (h *bodyHost) Work(steps int) error {
	if h.steps += steps; h.steps > maxBodySteps {
		return errBodyTimeout
	}
	return h.ctx.Err()
}

// registration is what the body of a library has registered so far.
type registration struct {
	library   *Library  // takes the functions; nil if the body runs again for a call
	callbacks *vm.Table // by name, in lower case
	size      int       // of the names and descriptions
}

// bodyGlobals returns all that the body of a library sees. As in Redis that is little, and so each run of a
// body has the same result.
func (r *runner) bodyGlobals(s *vm.State) *vm.Table {
	redis := lib.Functions{"register_function": r.register, "log": func(s *vm.State) int {
		if r.body != nil && r.body.library == nil {
			return 0 // FUNCTION LOAD has written the line
		}
		return r.log(s)
	}}.Table(s)
	for name, v := range s.Globals.Field(s, "redis").Table().All(s) {
		if strings.HasPrefix(name.Str(), "LOG_") || strings.HasPrefix(name.Str(), "REDIS_VERSION") {
			redis.Set(s, name, v)
		}
	}
	globals := s.NewTable(0, len(libraryNames))
	setLibrary(s, globals, redis)
	refuseUnknown(s, redis)
	refuseUnknown(s, globals)
	globals.Freeze()
	return globals
}

// runBody runs the body of a library. It leaves the table of callbacks on the stack.
func (r *runner) runBody(s *vm.State, program *vm.Program, body *registration) *vm.Error {
	globals := s.Globals
	defer func() { s.Globals, r.body = globals, nil }()
	s.Globals, r.body, body.callbacks = r.libraryGlobals, body, s.NewTable(0, 0)
	s.Push(body.callbacks.Value())
	s.Push(s.Load(program))
	return s.Protect(2)
}

// callFunction runs the body of a function's library, and then the function. Its results replace the stack.
func (r *runner) callFunction(s *vm.State, script *Script) *vm.Error {
	var body registration
	if raised := r.runBody(s, script.program, &body); raised != nil {
		return raised
	}
	s.Seal(body.callbacks) // the next call runs the body again, and would not see a change
	callback := body.callbacks.Field(s, strings.ToLower(script.function))
	s.SetTop(0)
	s.Return(callback, r.keys.Value(), r.argv.Value())
	return s.Protect(1)
}

// register is redis.register_function.
func (r *runner) register(s *vm.State) int {
	const functionSize = 64
	require(s, r.body != nil, "redis.register_function can only be called on FUNCTION LOAD command")
	require(s, s.Top() == 1 || s.Top() == 2, "wrong number of arguments to redis.register_function")
	var f Function
	callback := s.Arg(2)
	if s.Top() == 1 {
		callback = f.takeNamedArgs(s, s.Arg(1))
	} else {
		require(s, s.Arg(1).IsText(), "first argument to redis.register_function must be a string")
		require(s, callback.Kind() == vm.KindFunction, "second argument to redis.register_function must be a function")
		f.Name = s.Arg(1).String()
	}
	if r.body.size += functionSize + len(f.Name) + len(f.Description); r.body.size > MaxLibraries {
		s.Abort(ErrLibrariesTooLarge)
	}
	require(s, isName(f.Name), "Library"+textNameRule) // so says Redis
	s.Alloc(len(f.Name))
	key := strings.ToLower(f.Name)
	require(s, r.body.callbacks.Field(s, key).IsNil(), "Function already exists in the library")
	if r.body.callbacks.SetField(s, key, callback); r.body.library != nil {
		kept := f
		kept.Library = r.body.library
		kept.Library.Functions = append(kept.Library.Functions, &kept)
	}
	return 0
}

// takeNamedArgs reads the table that describes a function, and returns its callback.
func (f *Function) takeNamedArgs(s *vm.State, args vm.Value) (callback vm.Value) {
	const given = " argument given to redis.register_function"
	require(s, args.Kind() == vm.KindTable, "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	named := false
	for key, v := range args.Table().All(s) {
		require(s, key.IsText(), "named argument key given to redis.register_function is not a string")
		switch name := key.String(); {
		case strings.EqualFold(name, "function_name"):
			require(s, v.IsText(), "function_name"+given+" must be a string")
			f.Name, named = v.String(), true
		case strings.EqualFold(name, "description"):
			require(s, v.IsText(), "description"+given+" must be a string")
			f.Description, f.Described = v.String(), true
		case strings.EqualFold(name, "callback"):
			require(s, v.Kind() == vm.KindFunction, "callback"+given+" must be a function")
			callback = v
		default:
			require(s, strings.EqualFold(name, "flags"), "unknown"+given)
			require(s, v.Kind() == vm.KindTable, "flags argument to redis.register_function must be a table representing function flags")
			f.takeFlags(s, v.Table())
		}
	}
	require(s, named, "redis.register_function must get a function name argument")
	require(s, !callback.IsNil(), "redis.register_function must get a callback argument")
	return callback
}

func (f *Function) takeFlags(s *vm.State, flags *vm.Table) {
	for i := 1; !flags.Get(s, vm.Int(i)).IsNil(); i++ {
		s.Spend(len(functionFlags))
		flag := slices.IndexFunc(functionFlags[:], func(name string) bool { return strings.EqualFold(name, flags.Get(s, vm.Int(i)).Str()) })
		require(s, flag >= 0, "unknown flag given")
		f.flags |= 1 << flag
	}
}
