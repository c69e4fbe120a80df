package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// key is the state of a key at the beginning of a story.
type key struct{ name, state, size, kind string }

// The states. Each begins with a value of the key's kind and size.
const (
	present  = "present"
	volatile = "volatile" // it has a distant deadline
	deleted  = "deleted"
	expired  = "expired"
	lapsed   = "lapsed" // one field of a hash has expired; any other value is present
	flushed  = "flushed"
	onDisk   = "disk"  // it is in no memtable
	older    = "older" // it was written before the cluster entered its condition
)

// The sizes. Any other is a number of elements.
const small, large = "small", "large"

var states = []string{present, volatile, deleted, expired, lapsed, flushed, onDisk, older}

// kinds has the kinds of values, each with the groups of the commands that work on it. The scores of "lex" are all 0,
// because ranges of names are undefined otherwise.
var kinds = map[string][]string{
	"string": {"string"}, "counter": {"string"}, "bits": {"string", "bitmap"}, "sketch": {"hyperloglog"},
	"hash": {"hash"}, "set": {"set"}, "list": {"list"}, "stream": {"stream"},
	"zset": {"sorted-set"}, "lex": {"sorted-set"}, "geo": {"geo"}, "json": {"json"}, "filter": {"bf"},
}

func (k key) isValid() bool {
	isKnown := slices.Contains(keyNames(), k.name) && slices.Contains(states, k.state) && kinds[k.kind] != nil
	return isKnown && k.len() > 0 && k.len() <= largestLen
}

// largeLen is the number of elements of a large collection, which no longer fits one record.
const largeLen = 80

// largestLen is the highest size. A string has bytesPerElement times its size.
const largestLen, bytesPerElement = 20_000, 100

// len returns the number of elements, or 0 for an invalid size.
func (k key) len() int {
	switch k.size {
	case small:
		return 3
	case large:
		return largeLen
	}
	n, _ := strconv.Atoi(k.size)
	return n
}

// fill returns the commands that give the key its value.
func (k key) fill() (calls []string) {
	n := k.len()
	each := func(command string, element func(i int) string) []string {
		words := []string{command, k.name}
		for i := range n {
			words = append(words, element(i))
		}
		return []string{strings.Join(words, " ")}
	}
	text := cmp.Or(map[string]string{small: "7", large: longWord}[k.size], lettersWord+strconv.Itoa(n*bytesPerElement))
	switch k.kind {
	case "string":
		return []string{"SET " + k.name + " " + text}
	case "counter":
		return []string{"INCRBY " + k.name + " " + strconv.Itoa(1000*n)}
	case "bits":
		return []string{"SET " + k.name + " " + text, "SETBIT " + k.name + " " + strconv.Itoa(n*largeLen*4) + " 1"}
	case "json":
		return []string{fmt.Sprintf(`JSON.SET %s $ {"n":1,"s":"%s","t":true,"a":[%s2],"o":{"n":2.5,"a":[]}}`, k.name, letters(n*bytesPerElement/2), strings.Repeat("1,", n-1))}
	case "filter":
		return append([]string{fmt.Sprint("BF.RESERVE ", k.name, " 0.01 ", min(n*n/2, 4000))}, each("BF.MADD", strconv.Itoa)...)
	case "sketch":
		return each("PFADD", strconv.Itoa)
	case "hash":
		return each("HSET", func(i int) string { return fmt.Sprint(i, 10*i) })
	case "set":
		return each("SADD", strconv.Itoa)
	case "list":
		return each("RPUSH", strconv.Itoa)
	case "zset":
		return each("ZADD", func(i int) string { return fmt.Sprint(i/2, i) })
	case "lex":
		return each("ZADD", func(i int) string { return fmt.Sprint(0, i) })
	case "geo":
		return each("GEOADD", func(i int) string { return fmt.Sprint(float64(i*i%170003)/997, float64(i%1009)/13, i) })
	}
	for i := range n {
		calls = append(calls, fmt.Sprintf("XADD %s %d f %d", k.name, i+1, i))
	}
	return append(calls, "XGROUP CREATE "+k.name+" g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS "+k.name+" >")
}

// preparation returns the commands that bring the keys of a story into their states. On Redis, which does not wait,
// a value expires at once.
func (s story) preparation(isRedis bool) (calls [][]string) {
	var first, lines []string
	ends := "PEXPIRE %s 1"
	if isRedis {
		ends = "PEXPIREAT %s 1"
	}
	for _, k := range s.keys {
		if k.state == flushed {
			first = append(first, k.fill()...)
			continue
		}
		switch lines = append(lines, k.fill()...); {
		case k.state == volatile:
			lines = append(lines, fmt.Sprint("EXPIREAT ", k.name, " ", distantTime))
		case k.state == deleted:
			lines = append(lines, "DEL "+k.name)
		case k.state == expired:
			lines = append(lines, fmt.Sprintf(ends, k.name))
		case k.state == lapsed && k.kind == "hash":
			lines = append(lines, fmt.Sprintf("H"+ends+" FIELDS 1 0", k.name))
		}
	}
	if first != nil && !isRedis {
		lines = slices.Concat(first, []string{"FLUSHDB"}, lines)
	}
	for _, line := range lines {
		calls = append(calls, strings.Fields(line))
	}
	return calls
}

// readers returns the commands that read all of a key, given the reply of TYPE.
func readers(name, keyType string) (calls [][]string) {
	all := map[string]string{
		"string": "GET #", "hash": "HGETALL #,HLEN #,HPEXPIRETIME # FIELDS 3 0 1 2", "set": "SMEMBERS #,SCARD #", "list": "LRANGE # 0 -1",
		"zset": "ZRANGE # 0 -1 WITHSCORES", "stream": "XRANGE # - +,XINFO GROUPS #,XPENDING # g - + 999", "ReJSON-RL": "JSON.GET #",
		"MBbloom--": "BF.INFO #,BF.SCANDUMP # 1",
	}[keyType]
	if all == "" {
		return nil
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(all+",PEXPIRETIME #", "#", name), ",") {
		calls = append(calls, strings.Fields(line))
	}
	return calls
}
