package commands

import (
	"fmt"
	"strconv"
	"strings"
)

// Collections returns the forms of the commands on hashes, sets, sorted sets and lists, by type.
// None has a random effect. Generator.Collection fills them in.
func Collections() map[string][]string {
	lines := func(s string) []string { return strings.Split(strings.TrimSpace(s), "\n") }
	return map[string][]string{
		"hash": lines(hashForms), "set": lines(setForms), "zset": lines(sortedSetForms),
		"lex": lines(lexForms), "list": lines(listForms), "any": lines(anyTypeForms),
	}
}

const hashForms = `
HSET key member,value*
HSET key member,value*
HMSET key member,value*
HSETNX key member value
HDEL key member*
HGET key member
HMGET key member*
HEXISTS|HSTRLEN key member
HLEN|HGETALL|HKEYS|HVALS key
HINCRBY key member integer|integer|9223372036854775807|-9223372036854775808
HINCRBYFLOAT key member float
HRANDFIELD key 0|100000 WITHVALUES?
HSCAN key 0 MATCH,*1? COUNT 50000`

const setForms = `
SADD key member*
SADD key member*
SREM key member*
SCARD|SMEMBERS key
SISMEMBER key member
SMISMEMBER key member*
SMOVE key key member
SINTER|SUNION|SDIFF key key? key?
SINTERSTORE|SUNIONSTORE|SDIFFSTORE key key key? key?
SINTERCARD 1,key|2,key,key|3,key,key,key LIMIT,offset?
SRANDMEMBER|SRANDMEMBER|SPOP key 0|100000
SSCAN key 0 MATCH,*1? COUNT 50000
SORT|SORT_RO key ALPHA? DESC? LIMIT,index,index?`

const sortedSetForms = `
ZADD key score,member*
ZADD key score,member*
ZADD key NX|XX? GT|LT? CH? score,member*
ZADD key NX|XX? GT|LT? INCR score member
ZINCRBY key score|integer member
ZREM key member*
ZCARD key
ZSCORE|ZRANK|ZREVRANK key member
ZMSCORE key member*
ZCOUNT|ZCOUNT|ZREMRANGEBYSCORE key bound bound
ZRANGE key rank rank REV? WITHSCORES?
ZREVRANGE key rank rank WITHSCORES?
ZRANGE key bound bound BYSCORE REV? LIMIT,rank,rank? WITHSCORES?
ZRANGEBYSCORE|ZREVRANGEBYSCORE key bound bound WITHSCORES? LIMIT,index,rank?
ZRANGESTORE key key rank,rank|bound,bound,BYSCORE REV? LIMIT,index,index?
ZREMRANGEBYRANK key rank rank
ZPOPMIN|ZPOPMAX key offset?
ZMPOP 1,key|2,key,key MIN|MAX COUNT,offset?
ZUNION|ZINTER 2 key key WEIGHTS,score,score? AGGREGATE,SUM|AGGREGATE,MIN|AGGREGATE,MAX? WITHSCORES?
ZUNIONSTORE|ZINTERSTORE key 1,key|2,key,key|2,key,key,WEIGHTS,2,-1 AGGREGATE,MIN?
ZDIFF 1,key|2,key,key|3,key,key,key WITHSCORES?
ZDIFFSTORE key 2 key key
ZINTERCARD 1,key|2,key,key LIMIT,offset?
ZRANDMEMBER key 0|100000 WITHSCORES?
ZSCAN key 0 MATCH,*1? COUNT 50000
SORT key ALPHA|BY,nosort DESC? LIMIT,index,index?`

// lexForms give all members one score. With several, ranges of names are undefined.
const lexForms = `
ZADD key 5,member*
ZADD key 5,member*
ZLEXCOUNT|ZREMRANGEBYLEX key name name
ZRANGE key name name BYLEX REV? LIMIT,index,rank?
ZRANGEBYLEX|ZREVRANGEBYLEX key name name LIMIT,index,rank?
ZRANGESTORE key key name name BYLEX REV?`

const listForms = `
LPUSH|RPUSH key member*
LPUSH|RPUSH key member*
LPUSHX|RPUSHX key member*
LPOP|RPOP key offset?
LLEN key
LINDEX key rank
LSET key rank member
LRANGE key rank,rank|0,-1
LTRIM key rank,rank|offset,-2
LREM key index|0|1|-1 member
LINSERT key BEFORE|AFTER member member
LPOS key member RANK,-2|RANK,-1|RANK,2|RANK,0? COUNT,offset? MAXLEN,rank?
LMOVE key key LEFT|RIGHT LEFT|RIGHT
RPOPLPUSH key key
LMPOP 1,key|2,key,key LEFT|RIGHT COUNT,offset?
SORT key ALPHA|BY,nosort? DESC? LIMIT,index,index? GET,#? STORE,key?`

const anyTypeForms = `
TYPE|EXISTS|TTL|PERSIST|DEL key
EXPIRE key seconds
RENAME|RENAMENX key key
COPY key key REPLACE?
MOVE key 0|1
SET key value NX|XX? GET? KEEPTTL?
GET|GETDEL|GETEX|STRLEN|INCR key
APPEND|GETSET|SETNX|MSETNX key value
MGET key key`

// Collection is like Fill for the forms of Collections. size is the number of different members. A
// word may be optional (a?), repeated (a*), a choice (a|b) or a sequence (a,b). It replaces these
// words too:
//
//	member   a field, member or item
//	rank     an index into a collection, from either end
//	score    a number, rarely infinite
//	bound    an end of a range of scores
//	name     an end of a range of members
func (g *Generator) Collection(form string, size int) []string {
	var words []string
	for word := range strings.FieldsSeq(form) {
		times := 1
		if rest, optional := strings.CutSuffix(word, "?"); optional {
			word, times = rest, g.Random.IntN(2)
		} else if rest, repeated := strings.CutSuffix(word, "*"); repeated {
			word, times = rest, 1+g.Random.IntN(size/2)
		}
		for range times {
			for w := range strings.SplitSeq(g.Any(strings.Split(word, "|")), ",") {
				words = append(words, g.element(w, size))
			}
		}
	}
	return g.Fill(strings.Join(words, " "))
}

// longMember is the first member that has more than a kilobyte.
const longMember = 395

func (g *Generator) element(word string, size int) string {
	switch word {
	case "member":
		n := g.Random.IntN(size)
		if n >= longMember {
			return fmt.Sprintf("%01100d", n)
		}
		return strconv.Itoa(n)
	case "rank":
		return strconv.Itoa(g.Random.IntN(2*size) - size)
	case "score":
		if g.Random.IntN(20) == 0 {
			return g.Any([]string{"inf", "-inf"})
		}
		return fmt.Sprint(float64(g.Random.IntN(21)-10) / 2)
	case "bound":
		return g.Any([]string{"", "("}) + g.element(g.Any([]string{"score", "score", "score", "-inf", "+inf"}), size)
	case "name":
		member := g.element("member", size)
		return g.Any([]string{"-", "+", "[" + member, "[" + member, "(" + member, "(" + member})
	}
	return word
}

// Spoil returns a command with one argument replaced, added or removed. Most of them are invalid.
func (g *Generator) Spoil(args []string) []string {
	bad := g.Any([]string{"x", "", "-1", "0", "1.5", "nan", "9223372036854775808", "LIMIT", "WITHSCORES", "COUNT"})
	switch at := 1 + g.Random.IntN(min(len(args)-1, 8)); g.Random.IntN(4) {
	case 0:
		return args[:at]
	case 1:
		return append(args, bad)
	default:
		args[at] = bad
		return args
	}
}
