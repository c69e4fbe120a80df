package command

import (
	"bytes"
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

// TestElementsBeyondTheOracle covers what Redis 7.0 lacks or answers differently.
func TestElementsBeyondTheOracle(t *testing.T) {
	newFakeClient(t).script(`
		HSET h novalues 1 b 2                      => :2
		HSCAN h 0 NOVALUES MATCH b NOVALUES        => *2 $1 0 *1 $1 b
		HSCAN h 0 MATCH novalues                   => *2 $1 0 *2 $8 novalues $1 1
		HSCAN h 0 NOVALUES COUNT                   => -ERR syntax error
		HSCAN h 0 TYPE hash                        => -ERR syntax error
		HINCRBYFLOAT h b inf                       => -ERR value is NaN or Infinity
		ZADD z 0.1 a 5e18 b                        => :2
		ZSCAN z 0 NOVALUES                         => -ERR syntax error
		ZRANK z a WITHSCORE                        => *2 :0 $3 0.1
		ZREVRANK z b WITHSCORE                     => *2 :0 $5 5e+18
		ZRANK z c WITHSCORE                        => *-1
		SADD s 1                                   => :1
		SRANDMEMBER s -2                           => *2 $1 1 $1 1
		SRANDMEMBER s -1048577                     => -ERR value is out of range
		OBJECT ENCODING s                          => $6 intset
		SADD s a                                   => :1
		OBJECT ENCODING s                          => $8 listpack
		ZADD z 1 ` + strings.Repeat("x", compactElement+1) + ` => :1
		OBJECT ENCODING z                          => $8 skiplist`)
}

// Each lookup of HMGET and its like stands for a value of 256 MiB, in memory that nothing touches.
func TestRepeatedLookupsCannotOutgrowAReply(t *testing.T) {
	need.Long(t)
	const value = op.DefaultMaxValue / 2
	room := make([]byte, 0, 3*value+16)
	operation := &op.Op{Run: func(c *op.Call) {
		lookUpEach(func(c elementCall, _ *collection.Copy, _ []byte) { c.Out = c.Out[:len(c.Out)+value] })(elementCall{c, op.Hash})
	}}
	for command, fits := range map[string]bool{"hmget h f f": true, "hmget h f f f": false, "hmget h f f f f": false} {
		c := op.Call{Args: bytes.Fields([]byte(command)), Out: room}
		err := op.RunOn(operation, &c, new(vclock.Object), testNow, nil)
		if refused := string(c.Out) == "-ERR the reply is larger than 512 MiB\r\n"; err != nil || refused == fits {
			t.Errorf("%s replies with %d bytes, %v", command, len(c.Out), err)
		}
	}
}

// With quadratic time this would move terabytes.
func TestHScanPagesLongFields(t *testing.T) {
	for size, isWhole := range map[int]bool{compactElement: true, compactElement + 1: false} {
		c := newFakeClient(t)
		c.do("HSET", "h", "a", "v", "b", "v", strings.Repeat("c", size), "v")
		if page := c.do("HSCAN", "h", "0", "COUNT", "1"); (strings.Count(page, "v") == 3) != isWhole {
			t.Errorf("a field of %d bytes: %q", size, page)
		}
	}
}

func TestHScanTakesAMillionOptions(t *testing.T) {
	newFakeClient(t).script("HSET h f v => :1\nHSCAN h 0" + strings.Repeat(" NOVALUES", 1_000_000) + " => *2 $1 0 *1 $1 f")
}

func TestArgumentsAreCheckedBeforeTheType(t *testing.T) {
	const wrongType = " => -WRONGTYPE Operation against a key holding the wrong kind of value\n"
	newFakeClient(t).script(`
		RPUSH l a                     => :1
		INCRBY l x                    => -ERR value is not an integer or out of range
		DECRBY l x                    => -ERR value is not an integer or out of range
		DECRBY l -9223372036854775808 => -ERR decrement would overflow
		SETRANGE l x v                => -ERR value is not an integer or out of range
		SETRANGE l -1 v               => -ERR offset is out of range
		GETRANGE l x 1                => -ERR value is not an integer or out of range
		GETEX l what                  => -ERR syntax error
		` + strings.Join([]string{"INCR l", "DECR l", "INCRBY l 1", "DECRBY l 1", "SETRANGE l 0 v", "GETRANGE l 0 1", "GETEX l EX x", "LLEN l => :1"}, wrongType))
}

func TestIncrementByNegativeZero(t *testing.T) {
	newFakeClient(t).script(`
		ZINCRBY z -0 m   => $2 -0
		ZADD z INCR -0 n => $2 -0
		ZSCORE z m       => $1 0
		ZINCRBY z -0 m   => $1 0`)
}
