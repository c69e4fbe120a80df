package lua

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kvstore/tests/need"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testMemory = 4 << 20

func limitedEngine() *Engine {
	e := NewEngine(Options{})
	e.SetLimits(Limits{Time: time.Hour, Memory: testMemory, Cache: 16 << 20})
	return e
}

var errEnough = errors.New("enough steps")

// allowance returns a host that ends a run after the given number of steps.
func allowance(steps int) *fakeHost {
	return &fakeHost{inline: true, work: func(n int) error {
		if steps -= n; steps < 0 {
			return errEnough
		}
		return nil
	}}
}

// disguises are ways in which a script may try to survive its end.
var disguises = []string{
	`%s`,
	`pcall(function() %s end) return "survived"`,
	`xpcall(error, function() %s end) return "survived"`,
	`coroutine.resume(coroutine.create(function() pcall(function() %s end) end)) return "survived"`,
}

func TestAllWorkIsCounted(t *testing.T) {
	e := limitedEngine()
	often := func(statement string) string {
		return `local s, z, t = ("1"):rep(1e5), ("1"):rep(1e5), {a = 1} for i = 1, 200 do ` + statement + ` end`
	}
	for _, text := range []string{
		`while true do end`,
		`repeat until false`,
		`for i = 1, 0, 0 do end`,
		`for _ in type, 1 do end`,
		`local function f() return f() end f()`,
		`local function f() pcall(f) f() end f()`,
		`string.find(("a"):rep(50), ("a*"):rep(30) .. "b")`,
		`string.gsub(("("):rep(1e5), "%b()", "")`,
		`string.find(("a"):rep(2e5), ("a"):rep(1e5) .. "b", 1, true)`,
		`table.insert({}, -2e9, 1)`,
		`local t = {} for i = 1, 60 do t = {t, t} end cjson.encode(t)`,
		`local t = {} for i = 1, 9 do t[i] = t end cmsgpack.pack(t)`,
		`while true do redis.call("+OK\r\n") end`,
		often(`local _ = s == z`), often(`local _ = s < z`), often(`local _ = t[s]`), often(`local _ = s + 1`),
		often(`s:upper()`), often(`redis.sha1hex(s)`), often(`loadstring(s)`), often(`cjson.decode(s)`),
	} {
		for _, disguise := range disguises {
			text := fmt.Sprintf(disguise, text)
			if got, err := eval(e, allowance(200_000), text, Input{}); err != errEnough {
				t.Errorf("%s: %.100q, %v", text, got, err)
			}
		}
	}
}

func liveHeap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// TestAllMemoryIsCounted compares the accounts with the real heap while each script runs.
func TestAllMemoryIsCounted(t *testing.T) {
	need.Long(t)
	e := limitedEngine()
	collect := func(value string) string { return `local t = {} for i = 1, 1e9 do t[i] = ` + value + ` end` }
	recurse := func(value string) string { return `local function f() local _ = ` + value + ` end f()` }
	for i, text := range []string{
		`local t = {} for i = 1, 60 do t = {t, t, big()} end return t`,
		`local s = "x" while true do s = s .. s end`,
		`big():rep(2e9)`,
		`big():gsub(".", big())`,
		`local t, s = {}, big() for i = 1, 1e4 do t[i] = s end table.concat(t)`,
		`local t, s = {}, big() for i = 1, 1e3 do t[i] = s end redis.call(unpack(t))`,
		`local t while true do t = {t} end`,
		`local t while true do t = setmetatable({}, t) end`,
		`local f while true do local g = f f = function() return g end end`,
		`for i = 1, 1e9 do KEYS[big() .. i] = true end`,
		`while true do coroutine.wrap(function() coroutine.yield() end)() end`,
		`load(big)`,
		`loadstring(("x.y()"):rep(2e5))`,
		`cjson.decode("[" .. ("[],"):rep(3e5) .. "1]")`,
		collect(`i`), collect(`big():gmatch("x")`), collect(`big():sub(1, 1e4)`), collect(`loadstring("--" .. big())`),
		collect(`select(2, pcall(error, big()))`), collect(`cjson.new()`),
		recurse(`f()`), recurse(`big() == f()`), recurse(`big() + f()`), recurse(`big()[f()]`), recurse(`{[big()] = f()}`),
		recurse(`("ab"):gsub(".", function(c) return c == "a" and big():rep(3) or f() end)`),
	} {
		text = `local function big() return ("x"):rep(1e5) end ` + fmt.Sprintf(disguises[i%len(disguises)], text)
		before, unchecked := liveHeap(), 0
		host := &fakeHost{inline: true, work: func(steps int) error {
			if unchecked += steps; unchecked > 1<<20 {
				if unchecked = 0; liveHeap()-before > 3*testMemory {
					return errors.New("the heap has outgrown the limit")
				}
			}
			return nil
		}}
		if got, err := eval(e, host, text, Input{}); err != ErrMemory {
			t.Errorf("%s: %.100q, %v", text, got, err)
		}
	}
	if held := e.Stats().Memory; held != 0 {
		t.Errorf("%d bytes still count after the runs", held)
	}
}

func TestGarbageAndSharedStringsDoNotCount(t *testing.T) {
	e := limitedEngine()
	expect(t, e, `local s = "" for i = 1, 300 do s = s .. ("x"):rep(1000) end return #s`, ":300000\r\n")
	expect(t, e, `local s, t = ("x"):rep(1e6), {} for i = 1, 5e4 do t[i] = s end return #t`, ":50000\r\n")
	expect(t, e, `for i = 1, 2000 do coroutine.wrap(function() end)() end local t = {} t[6e7] = 1 return #t`, ":0\r\n")
}

func TestRunsShareTheMemory(t *testing.T) {
	const large = `local s = ("x"):rep(3e6) for i = 1, 1e4 do end return 1`
	e := limitedEngine()
	var second error
	first := &fakeHost{work: func(int) error {
		if e.Stats().Memory > 0 && second == nil {
			_, second = eval(e, &fakeHost{}, large, Input{})
			expect(t, e, `for i = 1, 100 do local s = ("x"):rep(1e5) end return 1`, ":1\r\n")
		}
		return nil
	}}
	if _, err := eval(e, first, large, Input{}); err != nil || second != ErrMemory {
		t.Errorf("the first run: %v; the second: %v", err, second)
	}
}

func TestRecursionEndsInAnError(t *testing.T) {
	e := NewEngine(Options{})
	e.SetLimits(Limits{Time: time.Hour, Memory: 1 << 30, Cache: 64 << 20})
	for text, want := range map[string]string{
		"return " + strings.Repeat("(", 1e6):                                     "too many syntax levels",
		strings.Repeat("do ", 1e5):                                               "too many syntax levels",
		"return x" + strings.Repeat(".y", 1e5):                                   "too many syntax levels",
		"local function f() return f()" + strings.Repeat("+1", 5e3) + " end f()": "stack overflow",
		`local function f() table.sort({1, 2}, f) end f()`:                       "C stack overflow",
		`local function f() coroutine.wrap(f)() end f()`:                         "C stack overflow",
		`string.find("", ("a?"):rep(1e6))`:                                       "pattern too complex",
		`cjson.decode_max_depth(2e9) cjson.decode(("["):rep(1e6))`:               "too many nested",
		`cmsgpack.unpack(("\129"):rep(1e6))`:                                     "stack overflow",
		`local t = {} t[1] = t return t`:                                         "reached lua stack limit",
	} {
		if got, err := eval(e, &fakeHost{}, text, Input{}); err != nil || !strings.Contains(got, want) {
			t.Errorf("%.80s: %.200q, %v", text, got, err)
		}
	}
}

// FuzzScript checks that no text makes the compiler or the machine panic, or affects the next run.
func FuzzScript(f *testing.F) {
	for _, text := range listedScripts(f) {
		f.Add(strings.Replace(text, show+"return show", "return select", 1))
	}
	e := limitedEngine()
	f.Fuzz(func(t *testing.T, text string) {
		host := allowance(50_000)
		host.err = errEnough
		if got, err := eval(e, host, text, Input{}); err != errEnough && !strings.HasSuffix(got, "\r\n") {
			t.Errorf("%q, %v", got, err)
		}
		expect(t, e, `return cjson.encode{KEYS, 1 / 8}`, "$10\r\n[{},0.125]\r\n")
	})
}

// TestLibrariesTakeAnyArguments calls random functions with extreme arguments. None may panic.
func TestLibrariesTakeAnyArguments(t *testing.T) {
	need.Long(t)
	const text = `math.randomseed(ARGV[1]) math.random()
		local values = {0, 1, -1, 3, 0.5, 2^31, -2^31, 2^63, 1 / 0, 0 / 0, "", "abc", "%", "%5.3s%c", "[^", "()%1", "i0c0", "\221", '"\\u',
			{}, {3, 1, 2}, {[2^31] = 1}, _G, false, cjson.null, function(...) return ... end, coroutine.create(function() end)}
		local functions = {}
		for _, library in ipairs{_G, string, table, math, coroutine, bit, cjson, cmsgpack, struct, redis} do
			for _, f in pairs(library) do functions[#functions + 1] = type(f) == "function" and f or nil end
		end
		local function any(list) return list[math.random(#list + 1)] end
		local f = any(functions)
		for i = 1, 50 do pcall(f, unpack({any(values), any(values), any(values), any(values)}, 1, i % 5)) end`
	e := limitedEngine()
	for i := range *scripts {
		host := allowance(100_000)
		host.err = errEnough
		if got, err := eval(e, host, text, Input{Args: [][]byte{fmt.Append(nil, i)}}); err != errEnough && got != "$-1\r\n" {
			t.Fatalf("%q, %v", got, err)
		}
	}
}
