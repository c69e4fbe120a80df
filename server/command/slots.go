package command

import "kvstore/cluster/ring"

// slots returns the slots that SCAN, KEYS, RANDOMKEY, DBSIZE and INFO cover.
//
// If nodes forward requests, each node answers for the whole database, so a client needs only one.
// If nodes redirect clients, the behaviour is that of Redis Cluster: each node answers for the
// slots whose master it is in CLUSTER SLOTS. Clients then ask all masters and combine the results.
func (c *Ctx) slots() []ring.SlotRange {
	if !c.redirects() {
		return ring.AllSlots()
	}
	for _, n := range c.clusterView().nodes {
		if n.myself {
			return n.slots
		}
	}
	return nil
}
