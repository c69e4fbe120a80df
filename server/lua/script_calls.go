package lua

import (
	"slices"

	"kvstore/server/lua/vm"
)

// Call is a redis.call or redis.pcall in the text of a script.
type Call struct {
	Command []byte
	Key     bool // it has a first argument, which is an element of KEYS
	More    bool // further arguments follow
}

// MaxPlainText bounds the text of a Plain script. Longer ones hardly ever qualify.
const MaxPlainText = 8 << 10

// findCalls returns all calls of a text that compiles. plain is false unless the text proves that each has
// a literal command, and no first argument but an element of KEYS.
//
// It strikes out the few forms that it knows. Any other use of the library, of KEYS, of a variable that holds a
// key, or of a way to reach the globals could hide a call or change a key.
func findCalls(text string) (calls []Call, plain bool) {
	if len(text) > MaxPlainText {
		return nil, false
	}
	all := tokens(vm.Tokens(text))
	guarded := append([]string{"KEYS", "_G", "_VERSION", "load", "loadstring"}, libraryNames...)
	var variables []string
	for t := all; len(t) > 0; t = t[1:] {
		switch isLibrary := slices.Contains(libraryNames, t[0]); {
		case t.begin("local", "", "=", "KEYS", "[", "", "]", "") && endsExpression(t[7]) && !slices.Contains(guarded, t[1]):
			variables, t[1], t[3] = append(variables, t[1]), "", ""
		case isLibrary && (t.begin("", ".", "call") || t.begin("", ".", "pcall")):
			call, ok := t[3:].strikeCall(variables)
			if !ok {
				return nil, false
			}
			calls, t[0] = append(calls, call), ""
		case isLibrary && t.begin("", "."):
			t[0] = ""
		case t.begin("#", "KEYS"):
			t[1] = ""
		}
	}
	guarded = append(guarded, variables...)
	return calls, !slices.ContainsFunc(all, func(token string) bool { return slices.Contains(guarded, token) })
}

// tokens is the rest of a text. A token that is struck out is empty.
type tokens []string

// begin reports whether the first tokens match a pattern, in which "" stands for any one.
func (t tokens) begin(pattern ...string) bool {
	return len(t) >= len(pattern) && slices.EqualFunc(pattern, t[:len(pattern)], func(want, got string) bool { return want == "" || want == got })
}

// strikeCall reads the arguments of a call, and strikes out its key.
func (t tokens) strikeCall(variables []string) (call Call, ok bool) {
	if !t.begin("(", "") || len(t[1]) < 2 || t[1][0] != '"' && t[1][0] != '\'' {
		return call, false
	}
	call.Command, t = []byte(t[1][1:len(t[1])-1]), t[2:]
	switch {
	case t.begin(",", "KEYS", "[", "", "]"):
		call.Key, t[1], t = true, "", t[5:]
	case t.begin(",", "") && slices.Contains(variables, t[1]):
		call.Key, t[1], t = true, "", t[2:]
	}
	call.More = call.Key && t.begin(",")
	return call, call.More || t.begin(")")
}

// endsExpression reports whether a token cannot continue the expression before it.
func endsExpression(token string) bool {
	return token == ";" || token != "" && token[0]|0x20-'a' < 26 && token != "and" && token != "or"
}
