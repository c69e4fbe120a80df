package lua

import (
	"bytes"
	"slices"
	"testing"

	"github.com/rs/zerolog"
)

func TestRepliesPassThroughScripts(t *testing.T) {
	e := limitedEngine()
	for _, reply := range []string{
		"+OK\r\n", "-WRONGTYPE no\r\n", ":-5\r\n", "$4\r\na\r\nb\r\n", "_\r\n", "#t\r\n", "#f\r\n", ",1.5\r\n", ",-inf\r\n", "(123\r\n",
		"=5\r\ntxt:a\r\n", "*2\r\n*0\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n", "~1\r\n$1\r\na\r\n",
	} {
		got, err := eval(e, &fakeHost{}, `redis.setresp(3) return redis.pcall(ARGV[1])`, Input{Args: [][]byte{[]byte(reply)}, Proto: 3})
		if got != reply || err != nil {
			t.Errorf("%q became %q, %v", reply, got, err)
		}
	}
	expect(t, e, `return redis.call("$-1\r\n") == false and redis.call("*-1\r\n") == false`, ":1\r\n")
}

func TestNumbersAsArguments(t *testing.T) {
	host := &fakeHost{}
	_, err := eval(limitedEngine(), host, `redis.call(1e15, 2^53 - 1, 0.1, -0, 1e30, 1 / 0, "+OK\r\n")`, Input{})
	if want := []string{"1000000000000000 9007199254740991 0.1 0 1e+30 inf"}; !slices.Equal(host.calls, want) {
		t.Errorf("%q, %v", host.calls, err)
	}
}

func TestErrorOfHostEndsTheRun(t *testing.T) {
	host := &fakeHost{err: errEnough}
	_, err := eval(limitedEngine(), host, `pcall(redis.pcall, "a") redis.call("b")`, Input{})
	if err != errEnough || len(host.calls) != 1 {
		t.Errorf("%v after %d calls", err, len(host.calls))
	}
}

func TestRunsAreIndependent(t *testing.T) {
	e := limitedEngine()
	for range 10 { // the pool may drop a machine
		expect(t, e, `cjson.encode_number_precision(1) redis.setresp(3) KEYS.x = 1 setmetatable(ARGV, {__index = type})
			return (pcall(function() getmetatable("").__index = nil end))`, ":0\r\n")
		expect(t, e, `return {KEYS.x or ARGV.x or cjson.encode(1.25):upper(), false}`, "*2\r\n$4\r\n1.25\r\n$-1\r\n")
	}
}

func TestLog(t *testing.T) {
	var log bytes.Buffer
	e := NewEngine(Options{Logger: zerolog.New(&log).Level(zerolog.InfoLevel), Version: "7.2.1"})
	expect(t, e, `redis.log(redis.LOG_DEBUG, "hidden") redis.log(redis.LOG_WARNING, "a\nb", {}, redis.REDIS_VERSION_NUM)`, "$-1\r\n")
	if want := `{"level":"warn","text":"a\nb 459265","message":"message from a script"}` + "\n"; log.String() != want {
		t.Errorf("%s", &log)
	}
}

// constantHost answers all commands with the same string.
type constantHost struct{ fakeHost }

func (*constantHost) Call(out []byte, _ uint8, _ [][]byte, _ bool) ([]byte, error) {
	return append(out, "$5\r\ntoken\r\n"...), nil
}

func BenchmarkRun(b *testing.B) {
	for name, text := range map[string]string{
		"unlock": `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`,
		"loop":   `local n = 0 for i = 1, 1000 do n = n + i % 7 end return n`,
		"json":   `return cjson.encode(cjson.decode('{"id":17,"name":"job","tags":["a","b"],"opts":{"delay":0.5}}'))`,
	} {
		b.Run(name, func(b *testing.B) {
			e, host := limitedEngine(), &constantHost{fakeHost{inline: true}}
			script, err := e.Compile([]byte(text))
			in, out := Input{Keys: [][]byte{[]byte("k")}, Args: [][]byte{[]byte("token")}}, []byte(nil)
			b.ReportAllocs()
			for b.Loop() {
				if err != nil {
					b.Fatal(err)
				}
				out, err = e.Run(out[:0], script, in, host)
			}
		})
	}
}
