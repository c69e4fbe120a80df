package sim

// addMetrics adds the request counters of a machine to the metrics of the run.
func (w *World) addMetrics(m *machine) {
	c := &m.up().Coordination.Metrics
	for name, v := range map[string]uint64{
		"timeouts": c.Timeouts.Load(), "noquorum": c.NoQuorum.Load(), "overloaded": c.Overloaded.Load(), "failed": c.Failed.Load(), "stale": c.StaleWrites.Load(),
		"quorumfirst": c.QuorumFirst.Load(), "repairs": c.Repairs.Load(), "hedges": c.Hedges.Load(), "ahead": c.ClocksAhead.Load(),
		"synced": c.ReadsSynced.Load(), "fellback": c.ReadsFellBack.Load(), "gathered": c.Gathered.Load(), "rerun": c.RetriesRun.Load(),
	} {
		w.metrics[name] += v
	}
}
