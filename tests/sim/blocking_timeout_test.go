package sim

import (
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
