package chaos

import (
	"strings"
	"testing"
	"time"
)

// TestContestChecks checks that the check of each contest detects violations.
func TestContestChecks(t *testing.T) {
	check := map[string]contest{}
	for _, c := range contests() {
		check[c.name] = c
	}
	// Each reply begins with the number of its client.
	for _, c := range []struct {
		contest, name, answers, left string
		ok                           bool
	}{
		{"numbers", "each another", "0 INCR k = :1,1 INCR k = :2,0 INCR k = :3", "3", true},
		{"numbers", "one was refused", "0 INCR k = :1,1 INCR k = -NOQUORUM refused,0 INCR k = :2", "2", true},
		{"numbers", "one comes twice", "0 INCR k = :1,1 INCR k = :1", "2", false},
		{"numbers", "a client goes back", "0 INCR k = :2,0 INCR k = :1", "2", false},
		{"numbers", "one is lost", "0 INCR k = :1,1 INCR k = :2", "1", false},
		{"takings", "all is taken", "1 INCR k = :1,0 GETSET k 0 = 1,1 INCR k = :1,0 GETDEL k = 1", "nil", true},
		{"takings", "some is left", "1 INCR k = :1,0 SET k 0 GET = 1,1 INCR k = :1,0 INCRBYFLOAT k 0 = 1", "1", true},
		{"takings", "one is lost", "1 INCR k = :1,1 INCR k = :2,0 GETSET k 0 = 1", "0", false},
		{"takings", "one is taken twice", "1 INCR k = :1,0 GETSET k 0 = 1", "1", false},
		{"resets", "each counts anew", "1 INCR k = :1,0 SET k 1000000 = +OK,1 INCR k = :1000001", "1000001", true},
		{"resets", "a sum comes back", "1 INCR k = :1,0 SET k 1000000 = +OK,1 INCR k = :1000002", "1000001", false},
		{"resets", "a SET is lost", "1 INCR k = :1,0 SET k 1000000 = +OK", "1", false},
		{"resets", "a number comes twice", "1 INCR k = :1,2 INCR k = :1", "1", false},
		{"winners", "one", "0 SETNX k a = :1,1 SET k b NX = nil", "a", true},
		{"winners", "two", "0 SETNX k a = :1,1 SET k b NX = +OK", "b", false},
		{"winners", "none", "0 SETNX k a = :0,1 SET k b NX = nil", "a", false},
		{"winners", "another value", "0 SETNX k a = :1,1 SET k b NX = nil", "b", false},
		{"log", "all is there", "0 APPEND k a; = :2,1 APPEND k b; = :4", "a;b;", true},
		{"log", "a piece is missing", "0 APPEND k a; = :2,1 APPEND k b; = :4", "a;", false},
		{"log", "a piece is replaced", "0 APPEND k a; = :2,1 APPEND k b; = :2", "b;", false},
		{"log", "more is there", "0 APPEND k a; = :2", "a;b;", false},
	} {
		var answers []*answer
		for line := range strings.SplitSeq(c.answers, ",") {
			a := answered(line[2:])[0]
			a.client = int(line[0] - '0')
			answers = append(answers, &a)
		}
		left := answered("GET k = " + c.left)[0].reply
		if err := check[c.contest].check(answers, left); (err == nil) != c.ok {
			t.Errorf("%s, %s: %v", c.contest, c.name, err)
		}
	}
}

func TestCalm(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 0, 0, time.Local)
	log := `2026-01-02 03:04:01.000 INF a node's state has changed from=suspect node=n2 to=alive
2026-01-02 03:04:10.000 INF a node's state has changed from=alive node=n2 to=suspect
2026-01-02 03:04:11.000 INF a node's state has changed from=suspect node=n2 to=dead
2026-01-02 03:04:12.000 INF connected node=n2
2026-01-02 03:04:13.000 INF a node's state has changed from=dead node=n2 to=alive
2026-01-02 03:04:20.000 INF a node's state has changed from=alive node=n3 to=dead
`
	away := absencesInLog(log, start)
	for _, c := range []struct {
		from, to int
		want     bool
	}{{2, 9, true}, {9, 11, false}, {11, 12, false}, {12, 16, false}, {15, 16, true}, {2, 30, false}, {21, 30, true}} {
		if got := noneAbsent(away, time.Duration(c.from)*time.Second, time.Duration(c.to)*time.Second); got != c.want {
			t.Errorf("from %d to %d s: %v; away: %v", c.from, c.to, got, away)
		}
	}
}
