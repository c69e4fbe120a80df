package sim

import "math/rand/v2"

// A scenario gives the pipeliners of a profile commands and an invariant of their own.
type scenario interface {
	// begin runs before the plan. It returns false after a violation.
	begin(w *World) bool
	// draw creates the next pipeline of a client.
	draw(c *pipeliner) [][]string
	// check returns the name of the invariant, and its violation.
	check(r *Result) (invariant string, err error)
}

// scenarioProfiles returns the profiles that have a scenario.
func scenarioProfiles() []profile {
	return []profile{
		{"last replicas", lastReplicas}, {"pauses and repeats", pausesAndRepeats}, {"keyspace events", keyspaceEvents},
		{"planned operations", plannedOperations},
	}
}

// withScenario replaces all clients by pipeliners that follow a scenario, and wait for every reply.
func withScenario(c *Config, r *rand.Rand, s scenario) {
	pipelined(c, r)
	c.Scenario, c.Shared, c.Sharing, c.Patient = s, nil, 0, true
}
