package linear

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// parse reads operations on one key: "call-return command: reply", in milliseconds. Each has a client
// of its own, unless it begins with "+".
func parse(t *testing.T, text string) (history []*Op) {
	client := 0
	for line := range strings.SplitSeq(text, "; ") {
		if line[0] != '+' {
			client++
		}
		command, reply, _ := strings.Cut(line, ": ")
		o := &Op{Client: client, Words: slices.Insert(strings.Fields(command)[1:], 1, "k"), Reply: reply, Outcome: OutcomeOf(reply)}
		if _, err := fmt.Sscanf(command, "%d-%d", &o.Call, &o.Return); err != nil {
			t.Fatal(line, err)
		}
		if o.Call, o.Return = o.Call*time.Millisecond, o.Return*time.Millisecond; reply == "?" {
			o.Outcome = Abandoned
		}
		history = append(history, o)
	}
	return history
}

// Each case has a history, a legal end and an illegal one.
func TestCheck(t *testing.T) {
	for name, c := range map[string][3]string{
		"distinct numbers":      {"0-5 incr: 1", "1-4 incr: 2", "1-4 incr: 1"},
		"current reads":         {"0-5 set a: OK", "4-7 get: nil", "6-7 get: nil"},
		"compare and set":       {"0-1 set a: OK; 2-5 set b ifeq a: OK", "2-5 set c ifeq a: nil", "2-5 set c ifeq a: OK"},
		"order of a pipeline":   {"0-5 incr: 2", "0-5 incr: 1", "+0-5 incr: 1"},
		"refused":               {"0-1 set a: NOQUORUM", "2-3 get: nil", "2-3 get: a"},
		"unexpected error":      {"0-1 incr: 1", "2-3 incr: OVERLOADED", "2-3 incr: ERR"},
		"at most once":          {"0-1 incr: TIMEOUT", "2-3 get: 1", "2-3 get: 2"},
		"reads do not go back":  {"0-1 set a: TIMEOUT; 2-3 get: a", "4-5 get: a", "4-5 get: nil"},
		"only writes settle":    {"0-1 incr: TIMEOUT; 30-31 get: 1", "20-21 get: nil", "20-21 getex: nil"},
		"settling takes time":   {"0-1 incr: TIMEOUT; 30-31 get: 1", "10-21 getex: nil", "12-21 getex: nil"},
		"abandoned":             {"20-21 getex: nil; 30-31 get: 1", "0-1 incr: ?", "0-1 incr: TIMEOUT"},
		"a lock lasts":          {"0-9 set a nx px 50: OK", "40-50 set b nx px 50: OK", "40-48 set b nx px 50: OK"},
		"also beside a timeout": {"0-1 set a nx px 50: OK; 2-3 set b nx px 50: TIMEOUT", "4-50 get: b", "4-5 get: b"},
		"a lock ends":           {"0-1 set a nx px 50: OK", "150-160 get: a", "152-160 get: a"},
		"expiry is final":       {"0-1 set a nx px 50: OK; 60-61 get: nil", "62-63 get: nil", "62-63 get: a"},
		"extend":                {"0-1 set a nx px 50: OK; 40-41 set a ifeq a px 50: OK", "90-91 get: nil", "80-81 get: nil"},
		"release":               {"0-1 set a nx get px 50: nil", "2-3 delex ifeq a: 1", "2-3 delex ifeq b: 1"},
		"fences grow":           {"0-1 set a: OK; 2-3 fence: a 7; 4-5 del: 1; 6-7 set b: OK", "8-9 fence: b 8", "8-9 fence: b 7"},
		"fences never fall":     {"0-1 set a: OK; 2-3 fence: a 7", "4-5 fence: a 7", "4-5 fence: a 6"},
		"one pop for each item": {"0-1 rpush a: 1; 2-3 rpush b: 2; 4-7 lpop: a", "4-7 lpop: b", "4-7 lpop: a"},
		"fields":                {"0-1 hincrby a 1: 1; 0-1 hincrby b 1: 1; 2-3 hdel a: 1", "4-5 hmget a b c: nil 1 nil", "4-5 hmget a b c: 1 1 nil"},
	} {
		bounds := Bounds{Settle: 10 * time.Millisecond, Linger: 100 * time.Millisecond}
		if err := Check(parse(t, c[0]+"; "+c[1]), bounds); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if Check(parse(t, c[0]+"; "+c[2]), bounds) == nil {
			t.Errorf("%s: %q is accepted", name, c[2])
		}
	}
}
