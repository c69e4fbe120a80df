package operator

import (
	"fmt"
	"strconv"

	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/server/admin"
	"kvstore/storage/plural"
)

// ClusterID returns the id of a cluster as backups and kvstore status show it.
func ClusterID(r *ring.Ring) string { return ring.NodeID(r.ClusterID).String() }

// FewPartitions returns the advice to double the partitions of a ring, which may be nil, or "" if it needs none.
func FewPartitions(r *ring.Ring) string {
	if r == nil {
		return ""
	}
	m, replicas := r.Sparse()
	if m == nil {
		return ""
	}
	weights, commands := 0.0, "kvstore cluster double, then kvstore cluster commit"
	for _, other := range r.Members {
		if other.State == ring.Active {
			weights += other.Weight
		}
	}
	if share := float64(r.Q) * min(float64(r.EffectiveN())*m.Weight/weights, 1); r.Doublings > 0 && share >= ring.FewReplicas {
		commands = "kvstore cluster commit" // the halves of the last doubling are not spread yet
	}
	return fmt.Sprintf("%s has %s, and below %d the shares are uneven; to get more: %s", m.Name, plural.Of(replicas, "partition replica"), ring.FewReplicas, commands)
}

// WaitingMembers returns the advice for each Joining member of a ring, which may be nil.
func WaitingMembers(r *ring.Ring) (lines []string) {
	if r == nil {
		return nil
	}
	for i := range r.Members {
		if m := &r.Members[i]; m.State == ring.Joining {
			lines = append(lines, m.WaitingText())
		}
	}
	return lines
}

// ProfileOf returns what a node's profile has come to. The ring, which may be nil, decides on the partitions and
// the primary. The result is nil without a ring.
func ProfileOf(c *config.Config, r *ring.Ring) *admin.Profile {
	if r == nil {
		return nil
	}
	p := &admin.Profile{Name: c.Cluster.Profile, Settings: make(map[string]string)}
	for _, key := range config.ProfileKeys() {
		p.Settings[key] = c.Text(key)
	}
	p.Settings["cluster.prefer_primary"], p.Settings["cluster.partitions"] = strconv.FormatBool(r.OnePrimary), strconv.Itoa(r.Q)
	if r.Follows {
		p.Settings["cluster.partitions"] = "auto"
	}
	return p
}

// ToPrefer returns console.Sample.ToPrefer: the member with the most partitions. All nodes name the same one.
func ToPrefer(r *ring.Ring) (name string) {
	if r == nil || r.PrimaryOrder() != nil || r.LocalPrimaries {
		return ""
	}
	held, most := make([]int, len(r.Members)), 0
	for p := range ring.Partition(r.Q) {
		for _, i := range r.ReplicaIndexes(p) {
			held[i]++
		}
	}
	for i, m := range r.Members {
		if isBetter := held[i] > most || held[i] == most && m.Name < name; isBetter && m.State == ring.Active {
			name, most = m.Name, held[i]
		}
	}
	return name
}
