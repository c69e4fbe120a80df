//go:build invariants

package replica_test

import (
	"testing"

	"kvstore/cluster/replica"
	"kvstore/storage/invariant/invarianttest"
)

// Each case leaves out a rule, and does what needs that rule.
func TestLogRulesAreChecked(t *testing.T) {
	for name, c := range map[string]struct {
		panics string
		run    func(t *testing.T)
	}{
		"newest": {"replica: a run has missed a pending effect", func(t *testing.T) {
			n := openLogNode(t, replica.RuleNewest)
			n.run(theKey, incrBy(1))
			n.run(theKey, incrBy(1))
		}},
		"decided": {"replica: the store has changed under a pending effect", func(t *testing.T) {
			n := openLogNode(t, replica.RuleDecided)
			n.run(theKey, setTo("v"))
			n.follow(n)
		}},
		"put off": {"replica: the store has changed under a pending effect", func(t *testing.T) {
			n := openLogNode(t, replica.RulePutOff)
			n.run(theKey, setTo("logged"))
			n.unlogged().run(theKey, setTo("direct"))
			n.follow(n)
		}},
		"base": {"replica: the applier skips a part", func(t *testing.T) {
			leader, follower := jumpOverBase(t, replica.RuleBase)
			follower.follow(leader)
		}},
		"rising indexes": {"replica: the index of an entry does not rise", func(t *testing.T) {
			n := openLogNode(t, 0)
			n.log.Jump(5)
			n.run(theKey, setTo("v"))
		}},
	} {
		t.Run(name, func(t *testing.T) { invarianttest.ExpectPanic(t, c.panics, func() { c.run(t) }) })
	}
}
