package command

import (
	"strings"
	"testing"
)

// The replies in this file follow the documentation and the tests of Redis 8.10. No such server has given them.

func TestCountsOfUnionsAndDifferences(t *testing.T) {
	newFakeClient(t).script(`
		SADD a 1 2 3                      => :3
		SADD b 3 4 5                      => :3
		ZADD z 1 1                        => :1
		SUNIONCARD 2 a b                  => :5
		SUNIONCARD 4 a none b a APPROX    => :5
		SUNIONCARD 2 a b LIMIT 2          => :2
		SUNIONCARD 2 a b LIMIT 4 approx   => :4
		SUNIONCARD 2 a b APPROX LIMIT 9   => :5
		SUNIONCARD 2 a b LIMIT 0          => :5
		SUNIONCARD 1 none                 => :0
		SDIFFCARD 2 a b                   => :2
		SDIFFCARD 2 a b LIMIT 1           => :1
		SDIFFCARD 2 a none LIMIT 2        => :2
		SDIFFCARD 2 a a                   => :0
		SDIFFCARD 2 none a                => :0
		SUNIONCARD 2 a z LIMIT 1          => -WRONGTYPE Operation against a key holding the wrong kind of value
		SDIFFCARD 2 none z                => -WRONGTYPE Operation against a key holding the wrong kind of value
		SUNIONCARD 0 a                    => -ERR numkeys should be greater than 0
		SDIFFCARD 3 a b                   => -ERR Number of keys can't be greater than number of args
		SUNIONCARD 1 a LIMIT -1           => -ERR LIMIT can't be negative
		SUNIONCARD 1 a LIMIT              => -ERR syntax error
		SDIFFCARD 1 a APPROX              => -ERR syntax error
		SINTERCARD 1 a APPROX             => -ERR syntax error`)
}

// letters returns the reply with a list of letters.
func letters(list string) string {
	return "*" + string(rune('0'+len(list))) + " $1 " + strings.Join(strings.Split(list, ""), " $1 ")
}

func TestOrdersOfBatchMoves(t *testing.T) {
	for _, c := range []struct{ call, reply, source, destination string }{
		{"to LEFT RIGHT", "a", "bcd", "xya"},
		{"to LEFT LEFT COUNT 2 OBO", "ba", "cd", "baxy"},
		{"to LEFT LEFT COUNT 2 BULK", "ab", "cd", "abxy"},
		{"to LEFT RIGHT COUNT 2 OBO", "ab", "cd", "xyab"},
		{"to LEFT RIGHT EXACTLY 2 BULK", "ab", "cd", "xyab"},
		{"to RIGHT LEFT COUNT 2 OBO", "cd", "ab", "cdxy"},
		{"to RIGHT LEFT COUNT 2 BULK", "cd", "ab", "cdxy"},
		{"to RIGHT RIGHT EXACTLY 3 OBO", "dcb", "a", "xydcb"},
		{"to right right count 2 bulk", "cd", "ab", "xycd"},
		{"from LEFT LEFT COUNT 2 OBO", "ba", "bacd", "xy"},
		{"from LEFT LEFT COUNT 2 BULK", "ab", "abcd", "xy"},
		{"from LEFT RIGHT COUNT 3 BULK", "abc", "dabc", "xy"},
		{"from LEFT LEFT COUNT 9 OBO", "dcba", "dcba", "xy"},
		{"from RIGHT RIGHT EXACTLY 4 OBO", "dcba", "dcba", "xy"},
		{"from RIGHT LEFT COUNT 9223372036854775807 OBO", "abcd", "abcd", "xy"},
	} {
		words := strings.Fields(c.call)
		for _, call := range []string{"LMOVEM from " + c.call, "BLMOVEM from " + strings.Join(words[:3], " ") + " 0 " + strings.Join(words[3:], " ")} {
			newFamily(t, 3).script("RPUSH from a b c d => :4\nRPUSH to x y => :2\nEXPIREAT from 4000000000 => :1\n" + call + " => " + letters(c.reply) +
				"\nLRANGE from 0 -1 => " + letters(c.source) + "\nLRANGE to 0 -1 => " + letters(c.destination) + "\nEXPIRETIME from => :4000000000")
		}
	}
}

func TestBatchMovesThatMoveNothing(t *testing.T) {
	both(t, `
		RPUSH from a b                              => :2
		SADD set a                                  => :1
		LMOVEM none to LEFT LEFT COUNT 2 OBO        => *-1
		LMOVEM from set LEFT LEFT EXACTLY 3 OBO     => *-1
		BLMOVEM from to LEFT LEFT 0 EXACTLY 3 OBO   => *-1
		LMOVEM from set LEFT LEFT EXACTLY 2 OBO     => -WRONGTYPE Operation against a key holding the wrong kind of value
		LMOVEM set to LEFT LEFT EXACTLY 2 OBO       => -WRONGTYPE Operation against a key holding the wrong kind of value
		LMOVEM from to LEFT LEFT COUNT 0 OBO        => -ERR count should be greater than 0
		LMOVEM from to LEFT LEFT EXACTLY x OBO      => -ERR count should be greater than 0
		LMOVEM from to LEFT LEFT COUNT 1            => -ERR syntax error
		LMOVEM from to LEFT LEFT COUNT 1 OBO OBO    => -ERR syntax error
		LMOVEM from to LEFT LEFT SOME 1 OBO         => -ERR syntax error
		LMOVEM from to LEFT LEFT COUNT 1 ANY        => -ERR syntax error
		LMOVEM from to LEFT UP                      => -ERR syntax error
		BLMOVEM from to LEFT LEFT -1                => -ERR timeout is negative
		BLMOVEM from to LEFT LEFT 0 COUNT 1         => -ERR syntax error
		BLMOVEM from to LEFT LEFT                   => -ERR wrong number of arguments for 'blmovem' command
		LMOVEM from to LEFT LEFT COUNT 5 BULK       => *2 $1 a $1 b
		EXISTS from                                 => :0`,
		`LMOVEM none to LEFT LEFT => _`)
}

// readIDs returns the streams of a reply with the IDs of their entries, all of which have the field f.
func readIDs(reply string) (words []string) {
	for line := range strings.SplitSeq(reply, "\r\n") {
		if strings.HasSuffix(line, "-0") || strings.HasPrefix(line, "s") || strings.HasPrefix(line, "-") {
			words = append(words, strings.TrimSuffix(line, "-0"))
		}
	}
	return words
}

func TestLimitsOfStreamReads(t *testing.T) {
	// The name of a stream takes 8 bytes of a reply, and an entry 31.
	for _, c := range []struct{ options, streams, want string }{
		{"MAXCOUNT 2", "s1", "s1 1 2"},
		{"MAXCOUNT 2", "s1 s2", "s1 1 2"},
		{"MAXCOUNT 3", "s1 s2", "s1 1 2 3"},
		{"MAXCOUNT 4", "s0 s1 s2", "s1 1 2 3 s2 1"},
		{"COUNT 2 MAXCOUNT 3", "s1 s2", "s1 1 2 s2 1"},
		{"MAXCOUNT 9 COUNT 1", "s1 s2", "s1 1 s2 1"},
		{"COUNT 0 MAXCOUNT 9", "s1 s2", "s1 1 2 3 s2 1 2 3"},
		{"MAXSIZE 1", "s1", "s1 1"},
		{"MAXSIZE 1", "s0 s1 s2", "s1 1"},
		{"MAXSIZE 39", "s1", "s1 1"},
		{"MAXSIZE 40", "s1", "s1 1 2"},
		{"MAXSIZE 160", "s1 s2", "s1 1 2 3 s2 1 2"},
		{"MAXSIZE 160 MAXCOUNT 4", "s1 s2", "s1 1 2 3 s2 1"},
		{"MAXSIZE 40 MAXCOUNT 4", "s1 s2", "s1 1 2"},
	} {
		for _, proto := range []uint8{2, 3} {
			f := newFamily(t, 3)
			f.session.Proto = proto
			keys := strings.Fields(c.streams)
			for _, key := range []string{"s0", "s1", "s2"} {
				f.do("XGROUP", "CREATE", key, "g", "0", "MKSTREAM")
				for _, id := range []string{"1", "2", "3"}[:min(3*int(key[1]-'0'), 3)] {
					f.do("XADD", key, id, "f", "v")
				}
			}
			read := func(command, options, id string) string {
				return strings.Join(readIDs(f.do(strings.Fields(command+options+" STREAMS "+c.streams+strings.Repeat(" "+id, len(keys)))...)), " ")
			}
			const group = "XREADGROUP GROUP g c "
			pending := func(options string) string { // a history also names the streams without entries
				return strings.TrimSuffix(strings.TrimPrefix(read(group, options, "0"), "s0 "), " s2")
			}
			got := []string{read("XREAD ", c.options, "0"), read(group, c.options, ">"), pending("")}
			read(group, "", ">")
			got = append(got, pending(c.options))
			for i, kind := range []string{"XREAD", "new entries", "what these left pending", "the history"} {
				if got[i] != c.want {
					t.Errorf("RESP%d, %s of %s, %s: %q, want %q", proto, c.options, c.streams, kind, got[i], c.want)
				}
			}
		}
	}
}

func TestLimitsOfClaims(t *testing.T) {
	for options, want := range map[string]int{"MAXCOUNT 1": 1, "MAXCOUNT 3": 3, "MAXSIZE 1": 1, "MAXSIZE 100": 2, "MAXSIZE 1000": 4} {
		f := newFakeClient(t)
		f.do("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
		for _, id := range []string{"1", "2", "3", "4"} {
			f.do("XADD", "s", id, "f", "v")
		}
		f.do("XREADGROUP", "GROUP", "g", "other", "COUNT", "2", "STREAMS", "s", ">")
		if got := readIDs(f.do(strings.Fields("XREADGROUP GROUP g c CLAIM 0 " + options + " STREAMS s >")...)); len(got) != 1+want {
			t.Errorf("%s: %q, want %d entries", options, got, want)
		}
	}
}

func TestRefusalsOfLimitedReads(t *testing.T) {
	newFakeClient(t).script(`
		XADD s 1 f v                                  => $3 1-0
		SET text 1                                    => +OK
		XREAD MAXCOUNT 1 STREAMS s text 0 0           => -WRONGTYPE Operation against a key holding the wrong kind of value
		XREAD MAXCOUNT 1 STREAMS s none 1 0           => *-1
		XREAD MAXCOUNT 0 STREAMS s 0                  => -ERR MAXCOUNT must be a positive integer
		XREAD maxsize -1 STREAMS s 0                  => -ERR MAXSIZE must be a positive integer
		XREAD MAXSIZE x STREAMS s 0                   => -ERR value is not an integer or out of range
		XREAD MAXCOUNT 1 COUNT 2 STREAMS s 0          => -ERR MAXCOUNT must be greater than or equal to COUNT
		COMMAND GETKEYS XREAD MAXSIZE 1 STREAMS s 0   => *1 $1 s`)
}
