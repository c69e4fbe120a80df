package lua

import (
	"strconv"
	"strings"

	"github.com/rs/zerolog"

	"kvstore/resp"
	"kvstore/server/lua/lib"
	"kvstore/server/lua/vm"
)

// replicateAll is redis.REPL_ALL.
const replicateAll = 3

// logLevels are the levels of redis.LOG_DEBUG to redis.LOG_WARNING.
var logLevels = [...]zerolog.Level{zerolog.DebugLevel, zerolog.DebugLevel, zerolog.InfoLevel, zerolog.WarnLevel}

// library returns the table redis.
func (r *runner) library(s *vm.State, version string) *vm.Table {
	t := lib.Functions{
		"call": r.call, "pcall": r.pcall, "setresp": r.setresp, "log": r.log, "acl_check_cmd": r.checkCommand,
		"status_reply": statusReply, "error_reply": errorReply, "sha1hex": sha1hex, "set_repl": setRepl,
		"replicate_commands": func(s *vm.State) int { return s.Return(vm.Bool(true)) },
		// Outside of Redis' debugger, which does not exist here, these two do nothing.
		"breakpoint": func(s *vm.State) int { return s.Return(vm.Bool(false)) },
		"debug":      func(*vm.State) int { return 0 },
	}.Table(s)
	number := 0
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part)
		number = number<<8 | n
	}
	t.SetField(s, "REDIS_VERSION", vm.String(version))
	for name, n := range map[string]int{
		"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3, "REDIS_VERSION_NUM": number,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": replicateAll,
	} {
		t.SetField(s, name, vm.Int(n))
	}
	return t
}

// errorTable returns the value that stands for an error reply with the code ERR.
func errorTable(s *vm.State, message string) vm.Value {
	return tagged(s, keyErr, s.Join(vm.String("ERR "), vm.String(message)))
}

// require raises an error reply unless ok.
func require(s *vm.State, ok bool, message string) {
	if !ok {
		s.Throw(errorTable(s, message))
	}
}

func (r *runner) call(s *vm.State) int {
	if failed := r.command(s); failed {
		s.Throw(s.Pop())
	}
	return 1
}

func (r *runner) pcall(s *vm.State) int {
	r.command(s)
	return 1
}

// command runs the arguments as a command, and pushes the reply.
func (r *runner) command(s *vm.State) (failed bool) {
	const commandSteps = 50
	if problem := r.takeArgs(s); problem != "" {
		s.Push(errorTable(s, problem))
		return true
	}
	s.Spend(commandSteps)
	err := r.checkTime() // a command may take much longer than its steps
	if err == nil {
		r.reply, err = r.host.Call(r.reply[:0], r.proto, r.args, s.DropsResults())
	}
	if err != nil {
		s.Abort(err)
	}
	reader := replyReader{s: s, rest: vm.Borrow(r.reply).Str()}
	failed = strings.HasPrefix(reader.rest, "-")
	s.Push(reader.value())
	r.trimBuffers()
	return failed
}

// takeArgs copies the arguments to r.args, or returns what is wrong with them.
func (r *runner) takeArgs(s *vm.State) (problem string) {
	const longestNumber = 32
	if s.Top() == 0 {
		return "Please specify at least one argument for this redis lib call"
	}
	size := 0
	for i := range s.Top() {
		if !s.Arg(i + 1).IsText() {
			return "Lua redis lib command arguments must be strings or integers"
		}
		size += max(len(s.Arg(i+1).Str()), longestNumber)
	}
	if s.SpendBytes(size); size > cap(r.text) {
		s.Pin(size)
		r.text = make([]byte, 0, size)
	}
	r.args = r.args[:0]
	for i, text := 1, r.text; i <= s.Top(); i, text = i+1, text[len(text):] {
		switch v := s.Arg(i); {
		case v.Kind() == vm.KindString:
			text = append(text, v.Str()...)
		case v.Num() == 0:
			text = append(text, '0') // also for -0
		default:
			text = resp.FormatDouble(text, v.Num())
		}
		r.args = append(r.args, text[:len(text):len(text)])
	}
	return ""
}

func (r *runner) checkCommand(s *vm.State) int {
	problem := r.takeArgs(s)
	require(s, problem == "", problem)
	known, permitted := r.host.Permits(r.args)
	require(s, known, "Invalid command passed to redis.acl_check_cmd()")
	return s.Return(vm.Bool(permitted))
}

func (r *runner) setresp(s *vm.State) int {
	require(s, s.Top() == 1, "redis.setresp() requires one argument.")
	proto, _ := s.ToNumber(s.Arg(1))
	require(s, proto == 2 || proto == 3, "RESP version must be 2 or 3.")
	r.proto = uint8(proto)
	return 0
}

// setRepl only checks its argument. All replicas of a key must get all its writes.
func setRepl(s *vm.State) int {
	require(s, s.Top() == 1, "redis.set_repl() requires one argument.")
	flags, _ := s.ToNumber(s.Arg(1))
	require(s, vm.Truncate(flags)&^replicateAll == 0, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	return 0
}

func (r *runner) log(s *vm.State) int {
	const longestText, lineSteps = 4096, 1000
	require(s, s.Top() >= 2, "redis.log() requires two arguments or more.")
	level, ok := s.ToNumber(s.Arg(1))
	require(s, ok, "First argument must be a number (log level).")
	require(s, level >= 0 && level < float64(len(logLevels)), "Invalid debug level.")
	line := r.engine.options.Logger.WithLevel(logLevels[int(level)])
	if !line.Enabled() {
		return 0
	}
	if err := r.host.Detach(); err != nil { // a detached run is seldom repeated
		s.Abort(err)
	}
	s.Spend(lineSteps)
	var words []string
	for i, room := 2, longestText; i <= s.Top() && room > 0; i++ {
		if word := s.Arg(i).String(); s.Arg(i).IsText() {
			words, room = append(words, word[:min(len(word), room)]), room-len(word)-1
		}
	}
	line.Str("text", strings.Join(words, " ")).Msg("message from a script")
	return 0
}

func sha1hex(s *vm.State) int {
	require(s, s.Top() == 1, "wrong number of arguments")
	text := ""
	if s.Arg(1).IsText() {
		text = s.Arg(1).String()
	}
	s.Alloc(len(text))
	return s.Return(s.Copy(DigestOf([]byte(text)).String()))
}

const errReplyArgs = "wrong number or type of arguments"

func statusReply(s *vm.State) int {
	if s.Top() != 1 || s.Arg(1).Kind() != vm.KindString {
		return s.Return(errorTable(s, errReplyArgs))
	}
	return s.Return(tagged(s, keyOK, s.Arg(1)))
}

// errorReply takes the first of several words for the error code.
func errorReply(s *vm.State) int {
	if s.Top() != 1 || s.Arg(1).Kind() != vm.KindString {
		return s.Return(errorTable(s, errReplyArgs))
	}
	s.SpendBytes(len(s.Arg(1).Str()))
	code, message, found := strings.Cut(strings.TrimPrefix(s.Arg(1).Str(), "-"), " ")
	if !found {
		code, message = "ERR", code
	}
	return s.Return(tagged(s, keyErr, s.Join(vm.String(code), vm.String(" "), vm.String(strings.Trim(message, "\r\n")))))
}
