package command

import (
	"strings"
	"testing"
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
