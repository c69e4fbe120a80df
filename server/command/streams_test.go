package command

import (
	"testing"
)

func TestStreamsAtTheirLimits(t *testing.T) {
	newFakeClient(t).script(`
		XADD k 18446744073709551616 f v          => -ERR Invalid stream ID specified as stream command argument
		XADD k 1-18446744073709551616 f v        => -ERR Invalid stream ID specified as stream command argument
		XADD k MAXLEN -1 * f v                   => -ERR The MAXLEN argument must be >= 0.
		XADD k 0-0 f v                           => -ERR The ID specified in XADD must be greater than 0-0
		XADD k NOMKSTREAM * f v                  => $-1
		XIMPORT k item value                     => -ERR the items of a stream are malformed, or the IDs of its entries do not rise
		XREAD BLOCK 9223372036854775807 STREAMS k 0 => -ERR timeout is out of range
		+ 0
		XADD k 5-18446744073709551615 f v        => $22 5-18446744073709551615
		XADD k 5-* f v                           => -ERR The ID specified in XADD is equal or smaller than the target stream top item
		XADD k 18446744073709551615-18446744073709551615 f v => $41 18446744073709551615-18446744073709551615
		XADD k * f v                             => -ERR The stream has exhausted the last possible ID, unable to add more items
		XRANGE k (18446744073709551615-18446744073709551615 + => -ERR invalid start ID for the interval
		XRANGE k - (0-0                          => -ERR invalid end ID for the interval
		XREAD STREAMS k 18446744073709551615-18446744073709551615 => *-1
		XREAD COUNT 9223372036854775807 STREAMS k + => *1 *2 $1 k *1 *2 $41 18446744073709551615-18446744073709551615 *2 $1 f $1 v
		XAUTOCLAIM k g c 0 0 COUNT 9223372036854775807 => -ERR COUNT must be > 0
		XTRIM k MAXLEN ~ 0                       => :2
		TYPE k                                   => +stream
		OBJECT ENCODING k                        => $6 stream
		COMMAND GETKEYS XREADGROUP GROUP streams c COUNT 1 STREAMS a b > > => *2 $1 a $1 b`)
}

// The lag is exact also after deletions, and a consumer that finds nothing rarely writes.
func TestGroupsCountAndRest(t *testing.T) {
	newFakeClient(t).script(`
		XGROUP CREATE k "" 0 MKSTREAM            => +OK
		XREADGROUP GROUP "" c STREAMS k >        => *-1
		+ 2
		@ 999
		XREADGROUP GROUP "" c STREAMS k >        => *-1
		+ 0
		@ 1
		XREADGROUP GROUP "" c STREAMS k >        => *-1
		+ 1
		XADD k 1 f v                             => $3 1-0
		XADD k 2 f v                             => $3 2-0
		XADD k 3 f v                             => $3 3-0
		XDEL k 2                                 => :1
		XINFO GROUPS k => *1 *12 $4 name $0  $9 consumers :1 $7 pending :0 $17 last-delivered-id $3 0-0 $12 entries-read $-1 $3 lag :2
		XGROUP SETID k "" 3 ENTRIESREAD 3        => +OK
		XADD k 4 f v                             => $3 4-0
		XREADGROUP GROUP "" c STREAMS k >        => *1 *2 $1 k *1 *2 $3 4-0 *2 $1 f $1 v
		XINFO GROUPS k => *1 *12 $4 name $0  $9 consumers :1 $7 pending :1 $17 last-delivered-id $3 4-0 $12 entries-read :4 $3 lag :0`)
}

// A group does not get IDs again that XSETID has made free, but all later ones.
func TestLoweringTheLastID(t *testing.T) {
	newFakeClient(t).script(`
		XGROUP CREATE k g 0 MKSTREAM             => +OK
		XADD k 5 f v                             => $3 5-0
		XREADGROUP GROUP g c NOACK STREAMS k >   => *1 *2 $1 k *1 *2 $3 5-0 *2 $1 f $1 v
		XTRIM k MAXLEN 0                         => :1
		XSETID k 1                               => +OK
		XADD k 2 f v                             => $3 2-0
		XADD k 6 f v                             => $3 6-0
		XREADGROUP GROUP g c STREAMS k >         => *1 *2 $1 k *1 *2 $3 6-0 *2 $1 f $1 v`)
}

func TestOptionsOfRedis8(t *testing.T) {
	newFakeClient(t).script(`
		XADD k 1 f v                               => $3 1-0
		XADD k 2 f v                               => $3 2-0
		XGROUP CREATE k g 0                        => +OK
		XREADGROUP GROUP g c CLAIM 5 STREAMS k >   => *1 *2 $1 k *2 *4 $3 1-0 *2 $1 f $1 v :0 :0 *4 $3 2-0 *2 $1 f $1 v :0 :0
		@ 4
		XREADGROUP GROUP g d CLAIM 5 STREAMS k >   => *-1
		@ 1
		XNACK k g SILENT IDS 2 2 9                 => :1
		COPY k copy                                => :1
		XPENDING copy g - + 9                      => *2 *4 $3 1-0 $1 c :5 :1 *4 $3 2-0 $0  :-1 :0
		XPENDING copy g                            => *4 :2 $3 1-0 $3 2-0 *1 *2 $1 c $1 1
		XREADGROUP GROUP g d CLAIM 5 STREAMS k >   => *1 *2 $1 k *2 *4 $3 2-0 *2 $1 f $1 v :1700000000005 :0 *4 $3 1-0 *2 $1 f $1 v :5 :1
		XTRIM k MAXLEN 0 ACKED                     => :0
		XDELEX k ACKED IDS 1 1                     => *1 :2
		XACKDEL k g ACKED IDS 2 1 1                => *2 :1 :-1
		XADD k DELREF MAXLEN 1 3 f v               => $3 3-0
		XPENDING k g - + 9                         => *0
		MSET a a b c c d                           => +OK
		BITOP ONE to a b c                         => :1
		BITFIELD_RO to GET u8 0                    => *1 :6
		ZADD z 7 m                                 => :1
		ZINTER 2 z z AGGREGATE COUNT WITHSCORES    => *2 $1 m $1 2`)
}
