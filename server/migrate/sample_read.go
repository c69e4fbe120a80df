package migrate

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"kvstore/resp/client"
)

// This file uses nothing of values, digests or the formats of Redis, so that it shares no fault with the copy.

const (
	// grownKey is the memory above which a key of the sample is no longer read.
	grownKey = 1 << 20
	// lastMoments is the TTL in milliseconds below which a key may expire between its two readings.
	lastMoments = 3000
)

// plainCommands has the command that returns a whole value, and what follows its key, by the reply of TYPE.
var plainCommands = map[string][]string{
	"string": {"GET"}, "ReJSON-RL": {"JSON.GET"}, "hash": {"HGETALL"}, "set": {"SMEMBERS"},
	"list": {"LRANGE", "0", "-1"}, "zset": {"ZRANGE", "0", "-1", "WITHSCORES"}, "stream": {"XRANGE", "-", "+"},
	"MBbloom--": {"BF.SCANDUMP", "1"}, // the bits of its first layer
}

// reading is a key as an application sees it.
type reading struct {
	kind    string // as TYPE names it
	ttl     int64  // as PTTL returns it
	isGrown bool   // so that texts is empty
	texts   []string
}

func (r reading) agreesWith(other reading) bool {
	isEnding := func(r reading) bool { return 0 <= r.ttl && r.ttl < lastMoments }
	switch {
	case isEnding(r), isEnding(other):
		return true
	case r.kind != other.kind, min(r.ttl, 0) != min(other.ttl, 0):
		return false
	}
	return r.isGrown || other.isGrown || slices.Equal(r.texts, other.texts)
}

// readPlainly reads keys of a database.
func readPlainly(c *client.Conn, db int, names [][]byte) ([]reading, error) {
	var commands client.Commands
	commands.Begin("SELECT", 1).Int(int64(db))
	for _, name := range names {
		commands.Begin("TYPE", 1).Arg(name).Begin("PTTL", 1).Arg(name).Begin("MEMORY", 2).Word("USAGE").Arg(name)
	}
	replies, err := c.All(&commands)
	err = cmp.Or(err, replies[0].Err())
	commands.Reset()
	all, asked := make([]reading, len(names)), []*reading{}
	for i, name := range names {
		kind, ttl, memory := replies[1+3*i], replies[2+3*i], replies[3+3*i] // a server without MEMORY has only small keys
		all[i], err = reading{kind: string(kind.Text), ttl: ttl.Int, isGrown: memory.Int > grownKey}, cmp.Or(err, kind.Err(), ttl.Err())
		if all[i].kind == "bitmap" { // of Kvrocks
			all[i].kind = "string"
		}
		if words := plainCommands[all[i].kind]; words != nil && !all[i].isGrown {
			commands.Begin(words[0], len(words)).Arg(name)
			for _, word := range words[1:] {
				commands.Word(word)
			}
			asked = append(asked, &all[i])
		}
	}
	if err != nil {
		return nil, err
	}
	replies, err = c.All(&commands)
	for i, r := range replies {
		if asked[i].texts = textsOf(asked[i].kind, r); !isReplaced(r) { // otherwise a write has come between
			err = cmp.Or(err, r.Err())
		}
	}
	return all, err
}

// isReplaced reports whether an error says that a key has lost its type.
func isReplaced(r client.Reply) bool {
	return isWrongType(r.Err()) || string(r.Text) == "ERR not found"
}

// textsOf returns the texts in the reply to a plain command. It evens out what servers may do differently: the order in
// sets and hashes, and the spelling of scores and documents.
func textsOf(kind string, r client.Reply) (texts []string) {
	switch texts = flatten(nil, r); kind {
	case "set":
		slices.Sort(texts)
	case "hash":
		var fields []string
		for pair := range slices.Chunk(texts, 2) {
			fields = append(fields, strconv.Itoa(len(pair[0]))+" "+strings.Join(pair, ""))
		}
		slices.Sort(fields)
		return fields
	case "zset":
		for i := 1; i < len(texts); i += 2 {
			if score, err := strconv.ParseFloat(texts[i], 64); err == nil {
				texts[i] = strconv.FormatFloat(score+0, 'g', -1, 64) // without the sign of zero
			}
		}
	case "MBbloom--":
		const shortestPiece = 1024 // servers cut a filter differently
		bits := r.Item(1).Text
		return []string{string(bits[:min(len(bits), shortestPiece)])}
	case "ReJSON-RL":
		var document any
		if json.Unmarshal(r.Text, &document) == nil {
			text, _ := json.Marshal(document) // it has just been read from JSON
			return []string{string(text)}
		}
	}
	return texts
}

func flatten(texts []string, r client.Reply) []string {
	if r.Kind != '*' {
		return append(texts, string(r.Text))
	}
	for _, item := range r.Items {
		texts = flatten(texts, item)
	}
	return texts
}
