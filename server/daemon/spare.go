package daemon

import (
	"context"
	"fmt"

	clusternode "kvstore/cluster/node"
	"kvstore/cluster/node/spare"
	"kvstore/cluster/ring"
	"kvstore/server/admin"
	"kvstore/storage/plural"
)

// crowdedRack returns the advice to spread the replicas of a ring over its racks, or "" if it needs none.
func crowdedRack(r *ring.Ring) string {
	rack, partitions := r.Crowded()
	if partitions == 0 {
		return ""
	}
	advice := "to spread them: kvstore cluster commit"
	if len(r.Transfers) > 0 {
		advice = "if that lasts when all partitions have moved: kvstore cluster commit"
	}
	return fmt.Sprintf("the loss of %s would take the quorum of %s, although there are enough racks; %s", rack, plural.Of(partitions, "partition"), advice)
}

// fewReplicas returns the warning that partitions lack replicas, or "".
func fewReplicas(r *ring.Ring) string {
	partitions := spare.Underreplicated(r)
	if partitions == 0 {
		return ""
	}
	advice := "add a node, or ask for fewer with kvstore cluster replication"
	if len(r.Transfers) > 0 {
		advice = "kvstore cluster status shows the copies that are under way"
	}
	return fmt.Sprintf("there are fewer than %d replicas of %s; %s", r.N, plural.Of(partitions, "partition"), advice)
}

// allowStop implements admin.Options.AllowStop.
func (n *node) allowStop(ctx context.Context) admin.StopAllowed {
	n.log.Warn().Stringer("for", spare.AllowedFor).Msg("an operator allows all nodes to stop without a wait")
	return admin.StopAllowed{Seconds: int(spare.AllowedFor.Seconds()), Unreached: n.cluster.Spare.AllowStops(ctx)}
}

// spareSampler emits the metrics that tell whether the cluster can do without a node or a rack.
func spareSampler(n *clusternode.Node, stopObstacle func() string) admin.Sampler {
	return func(emit func(admin.Sample)) {
		gauge := func(name, help string, v int) {
			emit(admin.Sample{Name: "kvstore_" + name, Help: help, Kind: admin.Gauge, Value: float64(v)})
		}
		waiting, crowded := 0, 0
		if stopObstacle() != "" {
			waiting = 1
		}
		if r := n.Ring(); r != nil {
			_, crowded = r.Crowded()
		}
		gauge("partitions_lacking", "Partitions in which this node does not count towards a quorum: it lacks data or its vote, or takes no writes.", n.Spare.Lacking())
		gauge("partitions_underreplicated", "Partitions with fewer replicas than were asked for; 0 at a single node.", spare.Underreplicated(n.Ring()))
		gauge("stop_waiting", "1 while the node has got SIGTERM, and the cluster cannot spare it (server.stop_wait).", waiting)
		gauge("crowded_partitions", "Partitions that would lose their quorum with one rack, although there are enough racks.", crowded)
	}
}
