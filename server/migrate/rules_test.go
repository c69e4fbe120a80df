package migrate

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/resp/client"
	"kvstore/server/migrate/group"
)

func TestWhichSnapshotsReplaceTheCopy(t *testing.T) {
	for name, c := range map[string]struct {
		server         group.Server
		promoted, want bool
	}{
		"a backlog that is too small":  {group.Server{History: "h", Run: "r"}, false, true},
		"a renamed history":            {group.Server{History: "new", Run: "r", HasKeys: true}, false, true},
		"a promoted replica that lags": {group.Server{History: "new", Former: "h", Fork: 99}, true, true},
		"a restart with all writes":    {group.Server{History: "new", Former: "h", Fork: 100}, false, true},
		"a restart from an old file":   {group.Server{History: "new", Former: "h", Fork: 99, HasKeys: true}, false, false},
		"a restart, and new writes":    {group.Server{History: "new", Run: "other", HasKeys: true}, false, false},
		"a replica of an empty master": {group.Server{History: "new", Former: "empty", Run: "r"}, true, false},
	} {
		if got := (lineage{"h", "r"}).continuesIn(c.server, 100, c.promoted); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestScheduleKeepsOrderAndComesBack(t *testing.T) {
	const past, horizon = 1000, 1100
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 10, 200, 2000} {
		s, all := newSchedule(past, horizon), []int64{math.MinInt64, 0, 5000, 1<<50 + 1, math.MaxInt64}
		for range n {
			all = append(all, 900+r.Int64N(500))
		}
		for _, d := range all {
			s.note(d)
		}
		if err := s.seal(); err != nil {
			t.Fatal(err)
		}
		last := int64(horizon)
		for _, d := range slices.Sorted(slices.Values(all)) {
			written := s.postponed(d)
			if written < last || written > max(d, 2000) || s.original(written) != max(d, past) {
				t.Fatalf("%d is written as %d after %d, and comes back as %d", d, written, last, s.original(written))
			}
			last = written
		}
	}
}

func TestMoreOpen(t *testing.T) {
	for rules, want := range map[string]string{ // of the target, and of the source
		"on nopass ~* &* +@all / on nopass ~* &* +@all": "",
		"on #a ~app:* +get / on #b ~* &* +@all":         "",
		"off nopass ~* +@all / ":                        "",
		"on #a +get / ":                                 "can log in",
		"on #a +get / off #a +get":                      "can log in",
		"on nopass +get / on #a +get":                   "needs a password",
		"on #a ~* &* +@all / on #a ~* &* +@all -keys":   "has the rights",
	} {
		target, source, _ := strings.Cut(rules, "/")
		if got := moreOpen(strings.Fields(target), strings.Fields(source)); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q", rules, got)
		}
	}
}

func TestLivesOn(t *testing.T) {
	for deadline, want := range map[int64]bool{-2: false, -1: true, time.Now().UnixMilli(): false, time.Now().Add(time.Hour).UnixMilli(): true} {
		r := client.Reply{Kind: ':', Int: deadline}
		if livesOn(r) != want || livesOn(client.Reply{Kind: '*', Int: 2, Items: []client.Reply{{Kind: ':', Int: -2}, r}}) != want {
			t.Errorf("%d: want %v", deadline, want)
		}
	}
}

func TestObservedKeys(t *testing.T) {
	d := newDoubts()
	for call, want := range map[string]bool{"INCR a": true, "RENAME b a": true, "FLUSHDB": true, "EVAL x 0": true, "INCR b": false, "COPY a b": false} {
		d.observed = map[key]bool{{0, "a"}: false}
		_ = eachCommand(encode(call), func(unit []command) { d.doubt(unit[0]) })
		if d.observed[key{0, "a"}] != want || len(d.observed) != 1 {
			t.Errorf("%s: %v", call, d.observed)
		}
	}
}

func TestObjections(t *testing.T) {
	one := []group.Server{{Host: "other", Err: errors.New("silent")}}
	for i, c := range []struct {
		hold           *hold
		group          group.Survey
		objects, final bool
	}{
		{&hold{length: 1}, group.Survey{Replicas: one}, false, false},
		{&hold{length: 1}, group.Survey{Joining: one}, true, false},
		{&hold{length: 1}, group.Survey{Unreachable: one}, true, true},
		{&hold{}, group.Survey{Unreachable: one}, false, false},
		{&hold{}, group.Survey{Rivals: one}, true, true},
		{&hold{watched: true}, group.Survey{Rivals: one}, true, false},
	} {
		if err := c.hold.objection(c.group); (err != nil) != c.objects || isFatal(err) != c.final {
			t.Errorf("%d: %v", i, err)
		}
	}
}

func TestForecast(t *testing.T) {
	if short, long := forecast(time.Millisecond, new(examples)), forecast(15*time.Second, new(examples)); short != "" || !strings.Contains(long, "15s") {
		t.Errorf("%q and %q", short, long)
	}
}

func TestMonitored(t *testing.T) {
	for line, want := range map[string]string{
		`1.5 [0 [::1]:7] "SET" "a] \"b\xff" ""`: `["SET" "a] \"b\xff" ""]`,
		`1.5 [0 lua] "GET" "cut`:                `[]`,
	} {
		if got := fmt.Sprintf("%q", monitored(line)); got != want {
			t.Errorf("%s: %s", line, got)
		}
	}
}

func TestGapsOfUsersThatAreNotCopied(t *testing.T) {
	for rules, isGap := range map[string]bool{ // of the target, and of the source
		"on #a ~* &* +@all / on #a ~* &* +@all":                  false,
		"on #a ~* &* +@all / on #b ~* &* +@all":                  true,
		"on #a ~* &* +@all / on #a ~* &* +@all -config":          true,
		"on #a ~* &* +@all / on #a ~* &* +@all -config -psync":   false,
		"on #a ~* &* +@all / on #a ~* &* +@all -flushall -psync": true,
		" / on #a +get":     true,
		"on #a +get / ":     false,
		"on nopass +get / ": true,
	} {
		var sides [2][]string
		for i, side := range strings.Split(rules, "/") {
			sides[i] = append(sides[i], strings.Fields(side)...)
		}
		var f findings
		if f.compareUser("u", sides[0], sides[1]); f.has(gapOfUser("u")) != isGap {
			t.Errorf("%s: %q", rules, f)
		}
	}
}
