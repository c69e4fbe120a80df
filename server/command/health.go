package command

// healthCommand returns HEALTH. A check with a login fails at all nodes at once when its user changes, and one that
// waits for CLIENT PAUSE does so too. The reply tells no more than /readyz, which needs no login either.
func healthCommand() *Command {
	return &Command{
		Name: "health", Traits: Unpauses | ChecksHealth | Inert, Arity: 1, Flags: NoAuth | NoScript | Loading | Stale | Fast, Since: "0.6.0",
		Group: GroupKvstore, Categories: CatConnection, Complexity: "O(1)",
		Summary: "Tells a load balancer whether the node takes clients: `serving`, `stopping` or `unavailable`. It needs no login, and runs during CLIENT PAUSE.",
		Local:   runHealth,
	}
}

func runHealth(c *Ctx) {
	switch {
	case c.Env.Readiness.TakesClients() != nil:
		c.Simple("unavailable")
	case c.Env.Readiness.IsLeaving():
		c.Simple("stopping")
	default:
		c.Simple("serving")
	}
}
