package node

import (
	"kvstore/cluster/node/load"
	"kvstore/storage/tick"
)

// watch measures the load, and lets time change what the node knows of others. It returns when the
// node ends.
func (n *Node) watch() {
	every := tick.New(load.Interval)
	defer every.Stop()
	refuses := false
	for {
		select {
		case <-n.work.Done():
			return
		case now := <-every.C:
			if !n.work.AwaitRunning(n.o.Testing.Stopped) {
				return
			}
			n.load.Measure()
			n.keyspace.Expire()
			n.keyspace.ResumePurge()
			n.measureDisk()
			refuses = n.handoff.WatchDisk(refuses)
			n.state.TickHot(now)
			n.steps.tick(&n.log)
			n.gauge.tick(now)
			n.strict.table.CheckClock(n.clock)
			n.reach.Tick(now)
			n.votes.Tick(now)
			if v := n.state.View(); v != nil {
				n.state.Stranded.Tick(v, now, n.tellStranded)
			}
			if n.spare.IsReviewDue(now) {
				n.work.Go(n.askWhoTakesClients)
			}
			n.followStrictKeys()
			n.restored.save()
			n.restored.noteFill(n.keeper.LastFill)
			n.backups.Flushed().Tick()
			n.backups.GiveWay()
			for _, p := range n.handoff.TakeMarked() {
				n.keeper.Mark(p)
			}
			if r := n.ring.Load(); r != nil {
				n.skew.log(&n.log, n.otherClocks(r), now)
				for i := range r.Members {
					n.state.SetLate(r.Members[i].ID, n.reach.P95(r.Members[i].ID))
				}
			}
		}
	}
}
