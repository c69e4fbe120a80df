package lua

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

var (
	scripts = flag.Int("scripts", 1000, "number of random scripts that are compared with redis-server")
	seed    = flag.Uint64("seed", 1, "of the first random script; each next one has the next seed")
)

// show defines a function that describes values exactly, tables in the order of pairs.
const show = `local function show(...) local out = {} for i = 1, select("#", ...) do local v = select(i, ...) ` +
	`if type(v) == "table" then out[i] = {#v} for k, x in pairs(v) do table.insert(out[i], show(k, x)) end ` +
	`else out[i] = type(v) .. " " .. tostring(v) end end return out end `

// listedScripts returns the scripts of testdata/scripts.lua.
func listedScripts(t testing.TB) (list []string) {
	text, err := os.ReadFile("testdata/scripts.lua")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if values, ok := strings.CutPrefix(line, "= "); ok {
			line = show + "return show(" + values + "\n)"
		}
		if line != "" && !strings.HasPrefix(line, "--") {
			list = append(list, strings.ReplaceAll(line, " ~ ", "\n"))
		}
	}
	return list
}

func encodeReply(r lab.Reply) string {
	switch {
	case r.Nil:
		return "$-1\r\n"
	case r.Kind == '$':
		return fmt.Sprintf("$%d\r\n%s\r\n", len(r.Text), r.Text)
	case r.Kind != '*':
		return fmt.Sprintf("%c%s\r\n", r.Kind, r.Text)
	}
	b := fmt.Appendf(nil, "*%d\r\n", len(r.Items))
	for _, item := range r.Items {
		b = append(b, encodeReply(item)...)
	}
	return string(b)
}

// comparer returns a function that runs a script here and on redis-server.
func comparer(t *testing.T) func(text string) (got, want string) {
	t.Setenv("LC_ALL", "C") // Redis orders strings by its locale
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	e, in := NewEngine(Options{}), Input{Keys: [][]byte{[]byte("k")}, Args: [][]byte{[]byte("a"), []byte("2")}, Proto: 2}
	e.SetLimits(Limits{Time: time.Hour, Memory: 256 << 20, Cache: 1 << 20})
	return func(text string) (got, want string) {
		reply, err := redis.Do(time.Minute, "EVAL", text, "1", "k", "a", "2")
		if err == nil {
			got, err = eval(e, &fakeHost{}, text, in)
		}
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return got, encodeReply(reply)
	}
}

func TestListedScriptsMatchRedis(t *testing.T) {
	need.Redis(t)
	compare := comparer(t)
	for _, text := range listedScripts(t) {
		if got, want := compare(text); got != want {
			t.Errorf("%s\n got %q\nwant %q", strings.TrimPrefix(text, show), got, want)
		}
	}
}

// grammar has the forms of each symbol, separated by " | ". The first form ends the recursion.
var grammar = map[string]string{
	"script": `local a, b, s, t = @num, @num, @str, {} @do @do @do @do return show(a, b, s, t, @any) | ` +
		`local a, b, s, t = 1, 2, "", {} @put @put @put @put @put @put @put @put @put @put @put @put return show(t) | ` +
		`local a, b, s, t = 1, 2, @str, {} return show(@call) | local a, b, s, t = 1, 2, "ab1 (a)b", {} return show(@search) | ` +
		`@token @token @token @token @token`,
	"do": `@put | a = @N | a, b = b, @N | s = @S | local a = @N | if @B then @do elseif @B then @do else @do end | ` +
		`for b = @int, @int do @do if @B then break end end | for _, a in ipairs{@num, @num} do @do @do end | ` +
		`repeat local b = @N @do until b | do local function f(b, ...) @do return a, ... end a, b = f(@N, @N) end | ` +
		`pcall(function() @do error("x") end) | coroutine.wrap(function() @do coroutine.yield() @do end)()`,
	"put":  `t[@key] = @num | t[@key] = nil | t[@int] = @str | t[#t + 1] = @int | table.insert(t, @int, 1) | table.remove(t, @int) | table.remove(t)`,
	"key":  `@int | @str | @num | true`,
	"int":  `1 | 2 | 3 | 4 | 5 | 9 | 0 | (-1) | (-3)`,
	"num":  `@int | 0.5 | 255 | 1e9 | 3.14159 | (-70000.25) | 4294967297 | 1e-7`,
	"str":  `"@char" | "" | "@char@char@char" | "@char@char@char@char@char@char" | "12" | "1e2"`,
	"char": `a | a | b | B | 1 |   | ( | ) | . | \n | \200 | /`,
	"N": `@num | a | b | #s | #t | @N + @N | @N - @N | @N * @N | (@N) / 7 | (@N) % 3 | (@int ^ 2) | (@B and @N or @N) | math.floor(@N) | ` +
		`math.max(@N, @N) | math.fmod(@N, 5) | bit.@bit(@num, @num) | (tonumber(@S) or 1)`,
	"bit": `band | bor | bxor | bnot | lshift | rshift | arshift | rol | ror | bswap | tobit`,
	"S": `@str | s:sub(1, 9) | @S .. @S | (@N + 1) .. @S | (@S):sub(@int, @int) | (@S):upper() | (@S):reverse() | (@S):rep(@int) | ` +
		`bit.tohex(@num, @int) | ("%@flag@width@verb"):format(@num)`,
	"flag": ` | - | + | 0 |  `, "width": ` | 7 | .2 | 12.5`, "verb": `d | x | u | o | f | e | g | s`,
	"B":     `true | false | @N < @N | @N >= @N | @S <= @S | @S == @S | not (@B) | (@B or @B) | @N ~= @S`,
	"any":   `@num | @N + 1 | @S | @B | nil | @table`,
	"table": `{} | {@any, @any, @any} | {x = @any, [@key] = @any, yy = @any} | {@any, name = @any}`,
	"call": `cjson.encode(@table) | cjson.decode(cjson.encode(@any)) | cjson.decode([[@json@json@json@json ]]) | cjson.decode([[ [@json,@json] ]]) | ` +
		`cmsgpack.pack(@any, @table) | cmsgpack.unpack(cmsgpack.pack(@table):sub(1, @int)) | unpack(@table) | s:byte(@int, @int) | ` +
		`struct.pack("@field@field@field", @num, @num, @num) | struct.unpack("@field@field", ("\200a\0b"):rep(4), @int) | ` +
		`select(@int, @any, @any) | table.concat(@table, s) | tonumber(@S, 16) | (@any) + (@any) | (@any) .. (@any) | (@any) < (@any)`,
	"json":  `1 | [ | ] | { | } | , | : | "a" | {"a": | " | "\u00e9" | "\ud800" | "\x" | - | .5 | e3 | true | null | 012 | inf | + |  `,
	"field": `b | B | h | H | i | I3 | l | f | d | x | c2 | s | > | < | !4`,
	"search": `s:find("@pattern", @int) | (@str):match("@pattern") | s:gsub("@pattern", "<%1%0>") | s:gmatch("@pattern")() | ` +
		`(@str):gsub("@pattern", string.len, @int)`,
	"pattern": `@class | @class@repeat | @pattern@pattern | @class@repeat@pattern | (@pattern) | ^@pattern | @pattern$ | () | %1 | %b() | %f[%w]`,
	"class":   `a | b | . | %a | %d | %S | %p | %( | [a-b] | [^%s1] | []a] | [a-] | [ | ) | %`,
	"repeat":  `* | + | - | ?`,
	"token": `x | x | return | local | if | then | end | do | for | in | function | until | ( | ) | { | } | [ | ] | = | , | . | : | ; | ` +
		`.. | ... | - | not | 1 | "s" | " | -- | ` + "\n",
}

var symbol = regexp.MustCompile(`@[a-zA-Z]+`)

func expand(r *rand.Rand, form string, depth int) string {
	return symbol.ReplaceAllStringFunc(form, func(name string) string {
		forms := strings.Split(grammar[name[1:]], " | ")
		if depth <= 0 {
			forms = forms[:1]
		}
		return expand(r, forms[r.IntN(len(forms))], depth-1)
	})
}

func TestRandomScriptsMatchRedis(t *testing.T) {
	need.Redis(t)
	compare, wrong, succeeded := comparer(t), 0, 0
	for i := range uint64(*scripts) {
		text := expand(rand.New(rand.NewPCG(*seed+i, 0)), "@script", 6)
		got, want := compare(show + text)
		// Redis' compiler keeps one constant for 0 and -0, whichever comes first.
		zeros := strings.NewReplacer("$9\r\nnumber -0\r", "$8\r\nnumber 0\r")
		if zeros.Replace(got) != zeros.Replace(want) {
			t.Errorf("-scripts=1 -seed=%d\n%s\n got %q\nwant %q", *seed+i, text, got, want)
			if wrong++; wrong == 10 {
				t.FailNow()
			}
		}
		if want[0] != '-' {
			succeeded++
		}
	}
	if succeeded < *scripts/2 {
		t.Errorf("only %d of %d scripts ran to their end", succeeded, *scripts)
	}
}
