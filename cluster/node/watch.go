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
			n.Load.Measure()
			n.Keyspace.Expire()
			n.Keyspace.ResumePurge()
			n.measureDisk()
			refuses = n.Handoff.WatchDisk(refuses)
			n.Coordination.TickHot(now)
			n.steps.tick(&n.log)
			n.gauge.tick(now)
			n.strict.table.CheckClock(n.clock)
			n.reach.Tick(now)
			n.Votes.Tick(now)
			if v := n.Coordination.View(); v != nil {
				n.Coordination.Stranded.Tick(v, now, n.tellStranded)
			}
			if n.Spare.IsReviewDue(now) {
				n.work.Go(n.askWhoTakesClients)
			}
			n.followStrictKeys()
			n.restored.save()
			n.restored.noteFill(n.Repair.LastFill)
			n.Backups.Flushed().Tick()
			n.Backups.GiveWay()
			for _, p := range n.Handoff.TakeMarked() {
				n.Repair.Mark(p)
			}
			if r := n.ring.Load(); r != nil {
				n.skew.log(&n.log, n.otherClocks(r), now)
				for i := range r.Members {
					n.Coordination.SetLate(r.Members[i].ID, n.reach.P95(r.Members[i].ID))
				}
			}
		}
	}
}
