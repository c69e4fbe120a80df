package linear

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// content is what a key holds. The zero content is an absent key.
type content struct {
	value  string    // a string, or the items of a list separated by spaces
	fields [3]string // of a hash, set or sorted set, by their first letter
	lease  *Op       // the command that has set the time to live; nil if there is none
}

// reads reports whether a command never writes.
func reads(name string) bool {
	switch name {
	case "get", "fence", "llen", "lrange", "hmget", "zmscore", "smismember":
		return true
	}
	return false
}

// run runs a command and returns its reply.
func (c *content) run(o *Op) string {
	switch name, args, old := o.Words[0], o.Words[2:], c.value; name {
	case "get", "getex", "fence":
		return cmp.Or(old, Nil)
	case "set":
		return c.set(o)
	case "incr":
		return increment(&c.value)
	case "del", "delex":
		if *c == (content{}) || name == "delex" && args[1] != old {
			return "0"
		}
		*c = content{}
		return "1"
	case "rpush", "llen":
		items := append(strings.Fields(old), args...)
		c.value = strings.Join(items, " ")
		return strconv.Itoa(len(items))
	case "lpop":
		old, c.value, _ = strings.Cut(old, " ")
		return cmp.Or(old, Nil)
	case "lrange":
		return old
	default:
		return c.runOnFields(name, args)
	}
}

func (c *content) set(o *Op) (reply string) {
	old := c.value
	if o.has("nx") && old != "" || o.has("ifeq") && o.option("ifeq") != old {
		reply = Nil
	} else {
		reply, *c = "OK", content{value: o.Words[2]}
		if o.has("px") {
			c.lease = o
		}
	}
	if o.has("get") {
		return cmp.Or(old, Nil)
	}
	return reply
}

func (c *content) runOnFields(name string, args []string) string {
	field := func(arg int) *string { return &c.fields[args[arg][0]-'a'] }
	all := func(absent string) string {
		return cmp.Or(*field(0), absent) + " " + cmp.Or(*field(1), absent) + " " + cmp.Or(*field(2), absent)
	}
	switch name {
	case "hincrby":
		return increment(field(0))
	case "zincrby":
		return increment(field(1))
	case "sadd":
		return replace(field(0), "1")
	case "hdel", "zrem", "srem":
		return replace(field(0), "")
	case "hmget", "zmscore":
		return all(Nil)
	case "smismember":
		return all("0")
	}
	panic("the specification has no command " + name)
}

func increment(value *string) string {
	n, _ := strconv.Atoi(*value) // an absent value counts as 0
	*value = strconv.Itoa(n + 1)
	return *value
}

// replace replaces a field and returns the number of changes.
func replace(field *string, value string) string {
	if *field == value {
		return "0"
	}
	*field = value
	return "1"
}

func (o *Op) has(option string) bool { return slices.Contains(o.Words[2:], option) }

// option returns the word after an option.
func (o *Op) option(name string) string { return o.Words[slices.Index(o.Words, name)+1] }

// ttl returns the time to live that a SET asks for.
func (o *Op) ttl() time.Duration {
	ms, _ := strconv.Atoi(o.option("px")) // the server has checked it
	return time.Duration(ms) * time.Millisecond
}

// wrote reports whether the reply proves that the command has written its key.
func (o *Op) wrote() bool {
	switch name := o.Words[0]; {
	case o.Outcome != Acknowledged || reads(name):
		return false
	case name == "getex":
		return true
	case name == "set" && o.has("get"):
		return !o.has("nx") || o.Reply == Nil
	}
	return o.Reply != Nil && o.Reply != "0"
}
