package linear

import "strings"

// Kind is a use of a key.
type Kind string

// The kinds of keys.
const (
	Counter   Kind = "counter"
	Register  Kind = "register"
	Lock      Kind = "lock"
	List      Kind = "list"
	Hash      Kind = "hash"
	Set       Kind = "set"
	SortedSet Kind = "zset"
)

// patterns are the commands of each kind. The first one reads the whole key. V is a new value, S a
// recent one, and T a time to live. A, B and C are elements, and E is one of them.
var patterns = map[Kind][]string{
	Counter:  {"get", "get", "incr", "incr", "incr", "incr", "getex"},
	Register: {"get", "get", "get", "fence", "set V", "set V get", "set V nx", "set V ifeq S", "set V ifeq S", "delex ifeq S", "del", "getex"},
	Lock: {
		"get", "fence", "fence", "set V nx px T", "set V nx px T", "set V nx get px T", "set V nx get px T",
		"set S ifeq S px T", "delex ifeq S", "getex",
	},
	List:      {"lrange 0 -1", "lrange 0 -1", "llen", "rpush V", "rpush V", "rpush V", "rpush V", "lpop", "lpop", "lpop", "del"},
	Hash:      {"hmget A B C", "hmget A B C", "hincrby E 1", "hincrby E 1", "hincrby E 1", "hincrby E 1", "hdel E", "del"},
	Set:       {"smismember A B C", "sadd E", "sadd E", "srem E"},
	SortedSet: {"zmscore A B C", "zincrby 1 E", "zincrby 1 E", "zrem E"},
}

// padding makes elements so long that a collection of two is stored in pages.
var padding = strings.Repeat("_", 600)

// Command returns the command that a client sends for the operation.
func (o *Op) Command() []string {
	if o.Words[0] == "fence" {
		return []string{"vclock", "fence", o.key()}
	}
	return o.Words
}

// script returns an EVAL with the effect and the reply of the operation. Where it can, the script
// reads and writes in two commands.
func (o *Op) script() []string {
	text := "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))"
	switch name := o.Words[0]; {
	case name == "fence":
		return o.Command() // Lua would round the number
	case name == "incr":
		text = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n"
	case name == "delex":
		text = "if redis.call('get', KEYS[1]) == ARGV[3] then return redis.call('del', KEYS[1]) end return 0"
	case o.has("ifeq") && o.has("px"):
		text = "if redis.call('get', KEYS[1]) == ARGV[4] then redis.call('pexpire', KEYS[1], ARGV[6]) return 'OK' end"
	case o.has("ifeq"):
		text = "if redis.call('get', KEYS[1]) == ARGV[4] then return redis.call('set', KEYS[1], ARGV[2]) end"
	}
	return append([]string{"eval", text, "1", o.key(), o.Words[0]}, o.Words[2:]...)
}

// scalar reports whether the reply of the operation is a single word.
func (o *Op) scalar() bool { return !reads(o.Words[0]) || o.Words[0] == "get" }
