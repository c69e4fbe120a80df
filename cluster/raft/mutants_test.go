//go:build invariants

package raft

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
)

const invariants = 20

// allRules reads the rules from their declaration, so that no test forgets a new one.
func allRules(t *testing.T) (rules []Rule) {
	source, err := os.ReadFile("rule.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`Rule = "(.+)"`).FindAllSubmatch(source, -1) {
		rules = append(rules, Rule(match[1]))
	}
	return rules
}

// Without any one rule, a conversation ends in what its line "without" says. The assertions notice too: for each
// invariant, one of its own fires.
func TestEveryRuleIsNeeded(t *testing.T) {
	unproven, asserted := allRules(t), map[string]bool{}
	for name, text := range conversations(t) {
		for _, claim := range regexp.MustCompile(`(?m)^without (.+): (.+)$`).FindAllStringSubmatch(text, -1) {
			rule, want := Rule(claim[1]), claim[2]
			unproven = slices.DeleteFunc(unproven, func(r Rule) bool { return r == rule })
			// Each story has its own replicas, and the claim concerns the one that follows it.
			story, _, _ := strings.Cut(text[strings.Index(text, claim[0]):], "\n\n")
			if transcript, got := play(story, Testing{Without: rule, Unchecked: true}); got != want {
				t.Errorf("%s without %s:\n%s\ngot %q, want %q", name, rule, transcript, got, want)
			}
			number := strings.TrimPrefix(name[:2], "0")
			if _, got := play(story, Testing{Without: rule}); strings.HasPrefix(got, "raft: invariant "+number+":") {
				asserted[number] = true
			}
		}
	}
	if len(unproven) > 0 {
		t.Errorf("no conversation needs %v", unproven)
	}
	if len(asserted) != invariants {
		t.Errorf("assertions fire only for the invariants %v", slices.Sorted(maps.Keys(asserted)))
	}
}

// The search must stay able to find faults by itself. Most other rules take it thousands of seeds.
func TestSearchFindsMutants(t *testing.T) {
	need.Long(t)
	const most = 2000
	for _, rule := range []Rule{
		OnlyDecided, RefuseLowerTerms, StoreBeforeAck, StoreOwnCopy, AdoptLatestLog, LeaderApplied, LeaderWhole, JumpToDecided,
		SourceApplied, SameHole, CountVoters, ReadCommitted, ReadConfirmed, ReadIndexIsLast, ReadApplied, ReadWhole,
		RetryNeedsTail, RunAfterHorizon, AgreeApplied, NeverAhead, HoleUntilLast, ListApplied, NoLateRefusal,
		RunBeforeDivision, ReadBeforeDivision, BequeathApplied, BequeathHole,
	} {
		doubles := strings.Contains(string(rule), "division") || strings.Contains(string(rule), "bequeath")
		t.Run(fmt.Sprint(rule), func(t *testing.T) {
			for seed := range uint64(most) {
				if _, what := runSearch(setup{replicas: 3, doubles: doubles}, Testing{Without: rule, Unchecked: true}, seed); what != "" {
					return
				}
			}
			t.Errorf("%d seeds pass", most)
		})
	}
}
