package command

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvstore/server/rdb"
	"kvstore/tests/need"
	"kvstore/tests/pinned"
)

// onItems returns the reply of a command on the key k, with n numbers as its items.
func (c *fakeClient) onItems(command string, first, n int) string {
	args := []string{command, "k"}
	for i := range n {
		args = append(args, strconv.Itoa(first+i))
	}
	return c.do(args...)
}

func TestFilterReplies(t *testing.T) {
	const same = `
		BF.CARD k                      => :0
		BF.RESERVE k 0.001 2 NONSCALING => +OK
		TYPE k                         => +MBbloom--
		SET string 1                   => +OK
		`
	both(t, same+`BF.ADD k a           => :1
		BF.MADD k a b c d              => *3 :0 :1 -ERR non scaling filter is full
		BF.MEXISTS k a b c             => *3 :1 :1 :0
		BF.EXISTS string a             => :0
		BF.INFO k EXPANSION            => *1 $-1
		BF.INSERT g CAPACITY 1 EXPANSION 3 ITEMS a b => *2 :1 :1
		BF.INFO g                      => *10 +Capacity :4 +Size :176 +Number of filters :2 +Number of items inserted :2 +Expansion rate :3
		PEXPIRE g 100                  => :1
		RENAME g h                     => +OK
		BF.MADD h a b c                => *3 :0 :0 :1
		BF.CARD h                      => :3
		@ 100
		BF.ADD h a                     => :1
		BF.INFO h SIZE                 => *1 :240`,
		same+`BF.ADD k a               => #t
		BF.MEXISTS k a b               => *2 #t #f
		BF.INFO k ITEMS                => %1 +Number of items inserted :1`)
}

func TestFilterRefusals(t *testing.T) {
	newFakeClient(t).script(`
		BF.RESERVE k 0.01 1073741825   => -ERR capacity must be in the range [1, 1073741824]
		BF.RESERVE k 1e-300 1073741824 => -ERR a Bloom filter may have 4 GiB and 500 layers
		BF.RESERVE k 5e-324 1          => -ERR a Bloom filter may have 4 GiB and 500 layers
		BF.RESERVE k 1 1               => -ERR error rate must be in the range (0.000000, 1.000000)
		BF.RESERVE k 0.1 1 EXPANSION   => -ERR no expansion
		BF.RESERVE k 0.1 1 EXPANSION 2 NONSCALING => -Nonscaling filters cannot expand
		BF.INSERT k NOCREATE ITEMS a   => -ERR not found
		BF.INSERT k CAPACITY 5         => -ERR wrong number of arguments for 'bf.insert' command
		BF.LOADCHUNK k 1 x             => -ERR received bad data
		BF.INFO k                      => -ERR not found
		BF.RESERVE k 0.01 1073741824   => +OK
		BF.RESERVE k 0.01 1            => -ERR item exists
		DUMP k                         => -ERR the value is too large for DUMP
		BF.LOADCHUNK k 9223372036854775807 x => -ERR invalid offset - no link found
		BF.LOADCHUNK k -9223372036854775808 x => -ERR received bad data
		BF.ADD small a                 => :1
		BF.LOADCHUNK small 146 xx      => -ERR invalid chunk - Too big for current filter
		SADD k a                       => -WRONGTYPE Operation against a key holding the wrong kind of value`)
}

func TestRateOfFalsePositives(t *testing.T) {
	need.Long(t)
	const items, lookups = 20_000, 100_000
	for options, want := range map[string]float64{"0.01 20000 NONSCALING": 0.01, "0.01 20000": 0.005, "0.01 1000": 0.01, "0.001 1000 EXPANSION 4": 0.001} {
		c := newFakeClient(t)
		c.node.records = &countedRecords{node: c.node, heads: map[fakeKey][]byte{}, pages: map[[2]uint64][]byte{}}
		c.do(strings.Fields("BF.RESERVE k " + options)...)
		c.onItems("BF.MADD", 0, items)
		if found := strings.Count(c.onItems("BF.MEXISTS", 0, items), ":1"); found != items {
			t.Errorf("%s: it has %d items", options, found)
		}
		got := float64(strings.Count(c.onItems("BF.MEXISTS", items, lookups), ":1")) / lookups
		if t.Logf("%s: %v", options, got); got > 1.15*want || got < want/2 {
			t.Errorf("%s: the rate is %v, want %v", options, got, want)
		}
	}
}

func TestFiltersOnBothSides(t *testing.T) {
	const before = "BF.INSERT k CAPACITY 2 ITEMS a => *1 :1"
	onBothSides(t, before, "BF.MADD k b c => *2 :1 :1", "BF.MADD k d e => *2 :1 :1",
		"BF.ADD k f => :1\nBF.MEXISTS k a b c d e => *5 :1 :1 :1 :1 :1\nBF.CARD k => :6\nBF.INFO k FILTERS => *1 :2")
	onBothSides(t, "", before, "BF.ADD k b => :1", "COPY k c => :1\nBF.MEXISTS c a b c => *3 :1 :1 :0\nBF.INFO c CAPACITY => *1 :102")
	// An addition rests on no earlier write, which the deletion removes.
	onBothSides(t, before, "DEL k => :1", "BF.ADD k a => :0", "BF.EXISTS k a => :1")
}

// ofRedisBloom is the reply of a real RedisBloom to DUMP, after the commands of TestFilterIsThatOfRedis.
const ofRedisBloom = "\x07\x81\x30\x16\xe5\xa2\x89\xbe\xf8\x04\x02\x18\x02\x02\x02\x05\x02\x02\x02\x0a\x04\x7b\x14\xae\x47\xe1\x7a\x74\x3f\x02\x08\x04" +
	"\xe9\x86\x2f\xb2\x35\x0e\x26\x40\x02\x40\x80\x02\x00\x05\x10\x5b\xf1\x11\xad\x18\x9b\xac\xbc\xef\x8e\x08\x9b\xc3\x85\x98\xd9\x02" +
	"\x0a\x02\x14\x04\x7b\x14\xae\x47\xe1\x7a\x64\x3f\x02\x09\x04\x4a\xf7\xd4\x9e\xde\xf0\x28\x40\x02\x41\x00\x02\x00\x05\x20\xc7\x84" +
	"\x46\x80\x40\x88\xa8\x94\x5d\x54\x68\x44\xa4\xc4\x92\xc0\x01\x91\xf1\xdf\xc0\x63\x44\x0a\x51\xf5\xfd\x08\xd3\x74\x0c\xe3\x02\x0e" +
	"\x00\x0e\x00\x88\x2d\x54\x1b\x3a\xb4\x74\xd8"

func TestFilterIsThatOfRedis(t *testing.T) {
	c := newFakeClient(t)
	c.do("BF.RESERVE", "k", "0.01", "10")
	c.onItems("BF.MADD", 99_999_990, 25)
	own := c.do("DUMP", "k")
	c.do("RESTORE", "restored", "0", ofRedisBloom)
	for r := parseReply(t, c.do("BF.SCANDUMP", "k", "0")); r.list[0].text != "0"; r = parseReply(t, c.do("BF.SCANDUMP", "k", r.list[0].text)) {
		c.do("BF.LOADCHUNK", "loaded", r.list[0].text, r.list[1].text)
	}
	for _, key := range []string{"restored", "loaded"} {
		if got := c.do("DUMP", key); got != own {
			t.Errorf("%s is %q, want %q", key, got, own)
		}
	}
}

func TestPinned080Filters(t *testing.T) {
	p, c := pinned.Open(t), newFakeClient(t)
	c.do("BF.INSERT", "k", "CAPACITY", "1", "ITEMS", "a", "b")
	o := c.node.objects[fakeKey{key: "k"}]
	p.Check("record", o.Append(nil))
}

// FuzzFilterDecoders checks that whatever RESTORE or BF.LOADCHUNK accepts is a filter that works.
func FuzzFilterDecoders(f *testing.F) {
	const trailer = 10
	f.Add([]byte(ofRedisBloom[:len(ofRedisBloom)-trailer]), 3, "ab")
	_, _ = rdb.Decode([]byte(ofRedisBloom), 1<<20, func(e rdb.Element) { f.Add(e.Value, 17, "piece") })
	f.Fuzz(func(t *testing.T, data []byte, cursor int, piece string) {
		c := newFakeClient(t)
		c.node.records = &countedRecords{node: c.node, heads: map[fakeKey][]byte{}, pages: map[[2]uint64][]byte{}}
		c.do("BF.LOADCHUNK", "k", "1", string(data))
		c.do("RESTORE", "k", "0", string(rdb.Seal(data[:len(data):len(data)])))
		added := c.do("BF.ADD", "k", "item")
		c.do("BF.LOADCHUNK", "k", fmt.Sprint(cursor), piece)
		c.do("BF.SCANDUMP", "k", fmt.Sprint(cursor))
		if added[0] != '-' && !strings.HasPrefix(c.do("BF.EXISTS", "k", "item"), ":1") {
			t.Error("the filter denies its item")
		}
	})
}
