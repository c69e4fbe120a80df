package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A client leaves an item to an earlier one, and its time is over before that one is served.
func TestPopTimesOutOnlyAtAnEmptyList(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.net.Steady(5 * time.Millisecond)
		for _, node := range []int{s.b, s.c} {
			for _, to := range []string{"{x}list", "{x}other"} {
				first := s.command(s.b, "blmove", "{x}list", to, "right", "left", "0")
				s.runFor(200 * time.Millisecond)
				s.finish(s.command(s.a, "rpush", "{x}list", "item"))
				second := s.command(node, "blpop", "{x}list", "0.002")
				s.finish(first)
				s.finish(second)
				itemStays, isPrompt := to == "{x}list", second.Done-first.Done < 200*time.Millisecond
				if !strings.Contains(first.Reply, "item") || strings.Contains(second.Reply, "item") != itemStays || !isPrompt {
					s.fail("linearizable", "%v\n%v", first, second)
				}
			}
		}
	}).report(t)
}

// One push brings an item for each client, and the poll of the last client comes before the others have taken theirs.
func TestPollPassesNoEarlierClient(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.net.Steady(5 * time.Millisecond)
		for lead := 10 * time.Millisecond; lead < 50*time.Millisecond; lead += 5 * time.Millisecond {
			var pops []*Command
			for _, node := range []int{s.b, s.c, s.a} {
				s.runFor(200 * time.Millisecond)
				pops = append(pops, s.command(node, "blpop", "{x}list", "0"))
			}
			s.runFor(time.Second - lead)
			s.finish(s.command(s.a, "rpush", "{x}list", "item0", "item1", "item2"))
			for i, pop := range pops {
				if s.finish(pop); !strings.Contains(pop.Reply, fmt.Sprint("item", i)) {
					s.fail("order", "client %d, with a push %v before the last poll: %v", i, lead, pop)
					return
				}
			}
		}
	}).report(t)
}

// A second client waits for the same key and for a further one, and one transaction fills both.
func TestClientWithTwoKeysKeepsItsTurnAndTheirPriority(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.net.Steady(5 * time.Millisecond)
		nodes := []int{s.a, s.b, s.c}
		for round := range 18 {
			high, low := fmt.Sprint("{x}high", round), fmt.Sprint("{x}low", round)
			first := s.command(nodes[round%3], "blpop", high, "0")
			s.runFor(200 * time.Millisecond)
			second := s.command(nodes[round/3%3], "blpop", high, low, "0")
			s.runFor(200 * time.Millisecond)
			want, items := "two", "'one', 'two'"
			if round >= 9 {
				want, items = "late", "'one'"
			}
			fill := "redis.call('rpush', KEYS[2], 'late') return redis.call('rpush', KEYS[1], " + items + ")"
			s.finish(s.command(s.a, "eval", fill, "2", high, low))
			pushed := time.Now()
			s.finish(first)
			s.finish(second)
			isRight := strings.Contains(first.Reply, "one") && strings.Contains(second.Reply, want)
			if took := time.Since(pushed); !isRight || took > 300*time.Millisecond {
				s.fail("order", "round %d, after %v: %v and %v", round, took, first, second)
				return
			}
		}
	}).report(t)
}

// An item waits for a client of a paused node, and a later key has a backlog.
func TestNewClientDoesNotWaitForEarlierOnes(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.net.Steady(5 * time.Millisecond)
		earlier := s.command(s.c, "blpop", "{x}high", "0")
		s.runFor(200 * time.Millisecond)
		s.net.Pause(s.c)
		s.finish(s.command(s.a, "rpush", "{x}low", "backlog"))
		s.finish(s.command(s.a, "rpush", "{x}high", "urgent"))
		began := time.Now()
		pop := s.command(s.b, "blpop", "{x}high", "{x}low", "0")
		s.finish(pop)
		if took := time.Since(began); took > 300*time.Millisecond {
			s.fail("available", "after %v: %v", took, pop)
		}
		s.net.Resume(s.c)
		s.finish(earlier)
	}).report(t)
}
