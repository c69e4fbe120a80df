//go:build linux

package main

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// accounts is the number of users among whom requests choose their keys.
const accounts = 5000

// rateLimiter counts a request, and lets a new counter expire.
const rateLimiter = `local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], 60000) end
return n`

var session = strings.Repeat("s", 100)

// requests has a function for each value of -kind, which returns the commands of one request.
var requests = map[string]func() [][]string{
	"single": func() [][]string {
		return [][]string{{"SET", "session:" + account(), session, "EX", "600"}}
	},
	"pipeline": page,
	"multi": func() [][]string {
		id := "{" + account() + "}"
		return [][]string{{"MULTI"}, {"INCR", "rate:" + id}, {"HSET", "user:" + id, "seen", account()}, {"EXEC"}}
	},
	"script": func() [][]string {
		return [][]string{{"EVAL", rateLimiter, "1", "rate:" + account()}}
	},
	"zset": func() [][]string {
		return [][]string{{"ZINCRBY", "board", "1", account()}, {"ZREVRANGE", "board", "0", "9"}}
	},
}

// page is what a web application sends for one page: reads and writes in turn, on the keys of one account.
func page() [][]string {
	id := account()
	return [][]string{
		{"GET", "session:" + id}, {"INCR", "rate:" + id},
		{"HGET", "user:" + id, "seen"}, {"HSET", "user:" + id, "seen", account()},
		{"GET", "cart:" + id}, {"SET", "session:" + id, session, "EX", "600"},
	}
}

func account() string { return strconv.Itoa(rand.IntN(accounts)) }
