package command

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/server/lua"
	"kvstore/tests/need"
)

// fakeLibraries is a lua.Store in memory.
type fakeLibraries struct {
	values  map[string]string
	changes uint64
}

func (f *fakeLibraries) Digest() uint64            { return f.changes }
func (f *fakeLibraries) Values() map[string]string { return maps.Clone(f.values) }

func (f *fakeLibraries) WasDeleted(name string) bool {
	value, has := f.values[name]
	return has && value == ""
}

func (f *fakeLibraries) Change(_ context.Context, edit func(func(string) string) (map[string]string, error)) error {
	changed, err := edit(func(name string) string { return f.values[name] })
	maps.Copy(f.values, changed)
	f.changes++
	return err
}

// loadCall returns FUNCTION LOAD with options for a library.
func loadCall(name, body string, options ...string) []string {
	return append(append([]string{"FUNCTION", "LOAD"}, options...), "#!lua name="+name+"\n"+body)
}

// functionCalls returns valid and invalid calls, for a server without libraries and keys.
func functionCalls() (calls [][]string) {
	const register = "redis.register_function"
	words := func(lines string) {
		for line := range strings.SplitSeq(lines, ";") {
			calls = append(calls, strings.Fields(line))
		}
	}
	for _, code := range []string{"", "return", "#!lua name=a", "#!lua\n", "#!lua name=\n", "#!lua name=a-b\n", "#!js name=a\n", "#! name=a\n",
		"#!lua name=a name=b\n", "#!lua name=a x=y\n", "#!LUA NAME='a'\n"} {
		calls = append(calls, []string{"FUNCTION", "LOAD", code})
	}
	for _, body := range []string{"", "(", "x = 1", "redis.call('ping')", "local x = math.random()", "redis.x = 1", "local x = redis.LOG_DEBUG + {}",
		register + "()", register + "('f')", register + "(1, 2, 3)", register + "({}, 1)", register + "('f', 1)", register + "('f g', function() end)",
		register + "{}", register + "{function_name='f'}", register + "{function_name={}}", register + "{description={}}", register + "{callback=1}",
		register + "{flags=1}", register + "{flags={'x'}}", register + "{flags={{}}}", register + "{other=1}", register + "{[true]=1}",
		"for i = 1, 2 do " + register + "('f', function() end) end",
	} {
		calls = append(calls, loadCall("bad", body))
	}
	words("FUNCTION LIST;FUNCTION STATS;FUNCTION KILL;FCALL f x;FUNCTION DELETE a;FUNCTION LOAD x y;FUNCTION FLUSH x;FUNCTION FLUSH SYNC x")
	words("FUNCTION RESTORE x;FUNCTION RESTORE x y;FUNCTION RESTORE x y z;FUNCTION LIST x;FUNCTION LIST LIBRARYNAME;FUNCTION LIST WITHCODE WITHCODE")
	run := "function(keys, args) return loadstring(args[1])(keys) end"
	calls = append(calls, loadCall("a", register+"('Run', "+run+")"), loadCall("a", register+"('other', "+run+")"),
		loadCall("b", register+"('Run', "+run+")"), loadCall("b", "\n"+register+"{function_name='read', description='', flags={'allow-oom', 'No-Writes'}, callback="+run+"}"),
		loadCall("c", "local again = "+register+"\nagain('late', function() again('x', again) end)"), loadCall("d", register+"('fail', function()\nerror('x') end)"))
	words("FUNCTION LIST LIBRARYNAME B* WITHCODE;FUNCTION LIST LIBRARYNAME a;FUNCTION STATS;FCALL run x;FCALL run -1;FCALL run 1;FCALL_RO run 0;FCALL late 0;FCALL fail 0")
	for _, code := range []string{"return redis.call('incr', (...)[1])", "return {redis.pcall('get', 'k'), redis.call('get', 'none'), 1.5}", "return KEYS",
		"redis.setresp(3) return redis.call('hgetall', 'none')", "redis.register_function()", "x = 1"} {
		calls = append(calls, []string{"FCALL", "run", "1", "k", code}, []string{"FCALL_RO", "read", "1", "k", code}, []string{"FCALL", "read", "1", "k", code})
	}
	calls = append(calls, loadCall("a", register+"('other', function() return 2 end)", "REPLACE"))
	words("FCALL run 0;FCALL other 0;FUNCTION DELETE a;FCALL other 0;FUNCTION FLUSH ASYNC;FUNCTION LIST;FLUSHALL")
	return calls
}

func TestFunctionsAgainstRedis(t *testing.T) {
	need.Redis(t)
	redis := startRedis(t)
	for proto := 2; proto <= 3; proto++ {
		c := newFamily(t, 1)
		c.session.Proto = uint8(proto)
		redis.do("HELLO", strconv.Itoa(proto))
		for _, call := range functionCalls() {
			if got, want := parseReply(t, c.do(call...)), redis.do(call...); got.String() != want.String() {
				t.Errorf("%q\n got %s\nwant %s", call, got, want)
			}
		}
	}
}

func TestDumpsOfFunctionsMoveBothWays(t *testing.T) {
	need.Redis(t)
	redis, c := startRedis(t), newFakeClient(t)
	redis.do(loadCall("a", "redis.register_function('f', function() return 1 end) --"+strings.Repeat("compressible ", 100))...)
	dump := redis.do("FUNCTION", "DUMP").text
	c.do(loadCall("b", "redis.register_function('g', function() return 2 end)")...)
	for _, step := range [][2]string{{"APPEND", "+OK"}, {"APPEND", "-ERR Library a already exists"}, {"REPLACE", "+OK"}} {
		if got := oneLine(c.do("FUNCTION", "RESTORE", dump, step[0])); got != step[1] {
			t.Errorf("%s: %s", step[0], got)
		}
	}
	redis.do("FUNCTION", "RESTORE", parseReply(t, c.do("FUNCTION", "DUMP")).text, "FLUSH")
	if got := redis.do("FCALL", "f", "0").text + redis.do("FCALL", "g", "0").text; got != "12" {
		t.Errorf("the functions return %q in Redis", got)
	}
	c.do("FUNCTION", "RESTORE", dump, "FLUSH")
	c.script("FCALL f 0 => :1\nFCALL g 0 => -ERR Function not found")
}

func TestLibrariesAtTheirLimits(t *testing.T) {
	c := newFakeClient(t)
	c.env.Scripts.SetLimits(lua.Limits{Time: time.Minute, Memory: 32 << 20, Cache: 1 << 20})
	const valid = "redis.register_function('f', function() end) "
	for body, want := range map[string]string{
		valid + "while true do end":                                               "-ERR Error registering functions: ERR FUNCTION LOAD timeout",
		valid + "local s = 'x' while 1 do s = s .. s end":                         "-" + string(lua.ErrMemory),
		valid + strings.Repeat(" ", 4<<20):                                        "-ERR all libraries of functions together would exceed 4 MiB",
		"for i = 1, 1e9 do redis.register_function('f' .. i, function() end) end": "-ERR all libraries of functions together would exceed 4 MiB",
	} {
		if got := c.do(loadCall("a", body)...); !strings.HasPrefix(got, want) {
			t.Errorf("%.80s: %s", body, got)
		}
	}
	c.script("FUNCTION LIST => *0")
}

func TestFunctionCannotChangeWhatItWouldForget(t *testing.T) {
	for code, want := range map[string]string{
		"n = n + 1": "Attempt to modify the variable 'n' of the library", "bump()": "Attempt to modify the variable 'n' of the library",
		"t.inner.x = 1": "Attempt to modify a table of the library", "table.insert(t, 1)": "Attempt to modify a table of the library",
		"rawset(t, 'x', 1)": "Attempt to modify a table of the library", "table.sort(t)": "Attempt to modify a table of the library",
		"setmetatable(t, {})": "Attempt to modify a table of the library", "table.remove(t)": "Attempt to modify a table of the library",
		"t[1] = 5": "Attempt to modify a table of the library",
		"local own, list = n, {} local function add() own = own + t[1] end add() list[1] = own return list[1]": ":3",
	} {
		c := newFakeClient(t)
		c.do(loadCall("a", "local n, t = 0, {2, 1, inner = {}} local function bump() n = n + 1 end bump() t.self = t "+
			"redis.register_function('f', function() "+code+" end)")...)
		if got := c.do("FCALL", "f", "0"); !strings.Contains(got, want) {
			t.Errorf("%s: %s", code, got)
		}
	}
}
