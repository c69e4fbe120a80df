package command

import (
	"strings"
	"testing"

	"kvstore/server/lua"
)

func TestScriptsThatKeepToTheirKeys(t *testing.T) {
	env := &Env{Table: NewTable(), Scripts: lua.NewEngine(lua.Options{})}
	for want, texts := range map[bool]string{
		true: `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0
			local k = KEYS[1] local n = redis.pcall('INCR', k) redis.call('pexpire', k, redis.call('time')[1])
			for i = 1, #KEYS do redis.call("set", KEYS[i], "redis") end return redis.status_reply("KEYS") -- _G`,
		false: `redis.call("get", "k")
			redis.call("get", ARGV[1])
			redis.call("get", KEYS[1] .. "x")
			redis.call("del", KEYS[1], "k")
			redis.call("rename", KEYS[1], "k")
			redis.call("move", KEYS[1], 1)
			redis.call("sort", KEYS[1], "by", "*")
			redis.call("object", KEYS[1], "k")
			redis.call("publish", KEYS[1], 1)
			redis.call("spublish", KEYS[1], 1)
			redis.call("select", KEYS[1])
			redis.call("dbsize")
			redis.call "dbsize"
			redis.call(ARGV[1], KEYS[1])
			redis.call("get" and "keys", KEYS[1])
			redis["call"]("get", "k")
			pcall(redis.call, "get", "k")
			local r = redis r.call("get", "k")
			_G["redis"].call("get", "k")
			loadstring(ARGV[1])()
			KEYS[1] = "k" redis.call("get", KEYS[1])
			table.insert(KEYS, "k") redis.call("get", KEYS[1])
			local KEYS = ARGV redis.call("get", KEYS[1])
			local k = KEYS[1] .. "x" redis.call("get", k)
			local k = KEYS[2] or "x" redis.call("get", k)
			local k = KEYS[1]:upper() redis.call("get", k)
			local k = KEYS[1] k = "x" redis.call("get", k)
			local k = "x" do local k = KEYS[1] end redis.call("get", k)
			do local _VERSION = KEYS[1] end redis.call("get", _VERSION)`,
	} {
		for text := range strings.Lines(texts) {
			script, err := env.Scripts.Compile([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			for name, source := range map[string]string{"eval": text, "evalsha_ro": script.Digest.String()} {
				args := [][]byte{[]byte(name), []byte(source)}
				if got := env.KeepsToItsKeys(env.Table.Lookup(args[0]), args); got != want {
					t.Errorf("%s: %v for %s", name, got, text)
				}
			}
		}
	}
}
