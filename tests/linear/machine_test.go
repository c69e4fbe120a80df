package linear

import (
	"errors"
	"strconv"
	"testing"
	"time"
)

func TestCheckOnAMachine(t *testing.T) {
	counter := func(order []*Op) (want, state string) { return strconv.Itoa(len(order)), "" }
	incr := func(call, end time.Duration, outcome Outcome, reply string) *Op {
		return &Op{Call: call, Return: end, Outcome: outcome, Reply: reply}
	}
	for name, c := range map[string]struct {
		first   *Op
		second  string
		allowed bool
	}{
		"in turn":           {incr(0, 1, Acknowledged, "1"), "2", true},
		"against real time": {incr(0, 1, Acknowledged, "2"), "1", false},
		"concurrent":        {incr(0, 9, Acknowledged, "2"), "1", true},
		"unknown has run":   {incr(0, 1, TimedOut, "TIMEOUT"), "2", true},
		"unknown has not":   {incr(0, 1, Abandoned, ""), "1", true},
		"unknown too early": {incr(7, 8, TimedOut, "TIMEOUT"), "2", false},
		"refused has run":   {incr(0, 1, Refused, "NOQUORUM"), "2", false},
	} {
		history := []*Op{c.first, incr(4, 5, Acknowledged, c.second)}
		err := CheckOn(counter, history, patience)
		if _, isMismatch := errors.AsType[*Mismatch](err); (err == nil) != c.allowed || isMismatch == c.allowed {
			t.Errorf("%s: %v", name, err)
		}
		if err := CheckOn(counter, history, -1); err != ErrUndecided {
			t.Errorf("%s, without time: %v", name, err)
		}
	}
}

func TestCheckOnKeepsTheOrderOfAPipeline(t *testing.T) {
	counter := func(order []*Op) (want, state string) { return strconv.Itoa(len(order)), "" }
	for replies, allowed := range map[[2]string]bool{{"1", "2"}: true, {"2", "1"}: false} {
		first := &Op{Return: 1, Outcome: Acknowledged, Reply: replies[0]}
		second := &Op{Return: 1, Outcome: Acknowledged, Reply: replies[1], After: first}
		if err := CheckOn(counter, []*Op{first, second}, patience); (err == nil) != allowed {
			t.Errorf("%v: %v", replies, err)
		}
	}
}
