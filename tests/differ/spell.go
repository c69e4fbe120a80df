package main

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvstore/server/command"
)

// spelling is a way to send calls.
type spelling struct {
	several bool                     // it takes several calls, and its reply is an array of theirs
	takes   func(args []string) bool // nil if it takes all calls
	// send returns the commands to send together. The reply of the last one counts.
	send func(calls [][]string) [][]string
	// wrapper comes before the command on kvstore. Redis gets the command without it.
	wrapper []string
}

const plain, multi, discard, script, slow = "plain", "multi", "discard", "script", "slow"

var spellings = map[string]spelling{
	plain:           {send: asTheyAre},
	"call":          {takes: namesKeys, send: asTheyAre, wrapper: []string{"QUORUM", "CALL", "quorum", "quorum"}},
	"strict":        {takes: namesKeys, send: asTheyAre, wrapper: []string{"QUORUM", "STRICT"}},
	multi:           {several: true, send: between("MULTI", "EXEC")},
	discard:         {several: true, send: between("MULTI", "DISCARD")},
	script:          {several: true, takes: fitsScript, send: literally},
	slow:            {several: true, takes: fitsScript, send: literally}, // see slowed
	"strict-script": {several: true, takes: fitsScript, send: literally, wrapper: []string{"QUORUM", "STRICT"}},
	"cached":        {several: true, takes: fitsScript, send: interpreted("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(interpreter))), true)},
	"undeclared":    {several: true, takes: fitsScript, send: interpreted("EVAL", interpreter, false)},
	"function":      {several: true, takes: fitsScript, send: interpreted("FCALL", "run", true)},
}

// interpreter runs the calls in ARGV, each of which begins with its length.
const interpreter = `local replies, i = {}, 1
while i <= #ARGV do
	replies[#replies + 1] = redis.pcall(unpack(ARGV, i + 1, i + ARGV[i]))
	i = i + 1 + ARGV[i]
end
return replies`

// loading has the commands that give a server the interpreter.
var loading = [][]string{
	{"SCRIPT", "LOAD", interpreter},
	{"FUNCTION", "LOAD", "REPLACE", "#!lua name=differ\nlocal function run(KEYS, ARGV)\n" + interpreter + `
end
redis.register_function('run', run)
redis.register_function{function_name = 'read', callback = run, flags = {'no-writes'}}`},
}

func namesKeys(args []string) bool { return len(keysOf(args)) > 0 }

// fitsScript excludes BLOCK, which only some versions of Redis allow there.
func fitsScript(args []string) bool { return !slices.Contains(args, "BLOCK") }

func asTheyAre(calls [][]string) [][]string { return calls }

func between(first, last string) func([][]string) [][]string {
	return func(calls [][]string) [][]string {
		return slices.Concat([][]string{{first}}, calls, [][]string{{last}})
	}
}

// onlyRead reports whether calls are read-only, also in Redis; see noCachedCount.
func onlyRead(calls [][]string) bool {
	return !slices.ContainsFunc(calls, func(args []string) bool { return !hasFlag(args, command.ReadOnly) || args[0] == "PFCOUNT" })
}

// interpreted passes calls to the interpreter. Calls that only read go to the command for those.
func interpreted(name, program string, declares bool) func([][]string) [][]string {
	return func(calls [][]string) [][]string {
		var keys []string
		if declares {
			keys = keysOf(calls...)
		}
		args := slices.Concat([]string{name, program, strconv.Itoa(len(keys))}, keys)
		if onlyRead(calls) {
			if args[0] += "_RO"; name == "FCALL" {
				args[1] = "read"
			}
		}
		for _, call := range calls {
			args = append(append(args, strconv.Itoa(len(call))), call...)
		}
		return [][]string{args}
	}
}

// literally writes a script with the names of the commands in it, from which the server can tell its keys.
func literally(calls [][]string) [][]string {
	var lines, values []string
	keys := keysOf(calls...)
	for _, args := range calls {
		words := []string{strconv.Quote(args[0])}
		for _, arg := range args[1:] {
			if i := slices.Index(keys, arg); i >= 0 {
				words = append(words, fmt.Sprintf("KEYS[%d]", i+1))
			} else {
				values = append(values, arg)
				words = append(words, fmt.Sprintf("ARGV[%d]", len(values)))
			}
		}
		lines = append(lines, "redis.pcall("+strings.Join(words, ", ")+")")
	}
	return [][]string{slices.Concat([]string{"EVAL", "return {" + strings.Join(lines, ", ") + "}", strconv.Itoa(len(keys))}, keys, values)}
}

// slowed returns a script that goes on after its calls, and so holds their keys. The judge gets the quick one.
func slowed(script string, turns int) string {
	return "local replies = " + strings.TrimPrefix(script, "return ") + " " + emptyLoop(turns) + " return replies"
}

func emptyLoop(turns int) string { return fmt.Sprintf("for i = 1, %d do end", turns) }

// request returns the commands of a step for a run with a name, without the wrapper.
func (s step) request(name string) [][]string {
	return spellings[s.spelling].send(expandAll(s.calls, name))
}

func expandAll(calls [][]string, name string) (expanded [][]string) {
	for _, args := range calls {
		expanded = append(expanded, expand(args, name))
	}
	return expanded
}
