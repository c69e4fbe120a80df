package health

import (
	"encoding/binary"
	"maps"
	"slices"

	"kvstore/cluster/ring"
)

// opinion is what a judge says of a node that it finds ill.
type opinion struct {
	cause   Cause
	isFresh bool // otherwise the node seems well again, and is only held back
}

// opinions are those of one judge. Its message has for each of them
//
//	node id (8, big endian) ‖ cause (1) ‖ 1 if it is fresh, else 0 (1)
type opinions map[ring.NodeID]opinion

const opinionSize = 10

func (all opinions) encode() (b []byte) {
	for _, id := range slices.Sorted(maps.Keys(all)) {
		fresh := byte(0)
		if all[id].isFresh {
			fresh = 1
		}
		b = append(binary.BigEndian.AppendUint64(b, uint64(id)), byte(all[id].cause), fresh)
	}
	return b
}

func decodeOpinions(b []byte) (all opinions, ok bool) {
	all = make(opinions)
	for ; len(b) >= opinionSize; b = b[opinionSize:] {
		all[ring.NodeID(binary.BigEndian.Uint64(b))] = opinion{Cause(b[8]), b[9] != 0}
	}
	return all, len(b) == 0
}

// leastJudges is the number of judges that a verdict needs. Each judge compares the node with the others.
const leastJudges = 2

// neighboursOf returns the co-replicas of a member in its data centre.
func neighboursOf(r *ring.Ring, id ring.NodeID) []ring.NodeID {
	return slices.DeleteFunc(coReplicasOf(r, id), func(other ring.NodeID) bool { return r.Member(other).DC != r.Member(id).DC })
}

func coReplicasOf(r *ring.Ring, id ring.NodeID) []ring.NodeID {
	if r.Member(id) == nil {
		return nil
	}
	return slices.DeleteFunc(r.CoReplicas(id), func(other ring.NodeID) bool { return r.Member(other).State == ring.Removed })
}

// isLonely reports whether a member has too few neighbours. All its co-replicas then judge its disk, and nothing else.
func isLonely(r *ring.Ring, id ring.NodeID) bool { return len(neighboursOf(r, id)) < leastJudges }

// judgesOf returns the nodes whose opinions of a member count.
func judgesOf(r *ring.Ring, id ring.NodeID) []ring.NodeID {
	if isLonely(r, id) {
		return coReplicasOf(r, id)
	}
	return neighboursOf(r, id)
}

// outliersOf returns the nodes that most of their judges find ill. Of two co-replicas only one is an outlier: the
// one that is ill now, or else the one with the lower id.
func outliersOf(r *ring.Ring, byJudge map[ring.NodeID]opinions) map[ring.NodeID]Cause {
	named := make(opinions)
	for _, all := range byJudge {
		maps.Copy(named, all)
	}
	var fresh, held []Finding
	for _, id := range slices.Sorted(maps.Keys(named)) {
		switch o, isShared := sharedOpinion(id, judgesOf(r, id), byJudge); {
		case isShared && o.isFresh:
			fresh = append(fresh, Finding{Node: id, Cause: o.cause})
		case isShared:
			held = append(held, Finding{Node: id, Cause: o.cause})
		}
	}
	outliers := make(map[ring.NodeID]Cause)
	for _, f := range slices.Concat(fresh, held) {
		if !slices.ContainsFunc(r.CoReplicas(f.Node), func(id ring.NodeID) bool { return outliers[id] != None }) {
			outliers[f.Node] = f.Cause
		}
	}
	return outliers
}

// sharedOpinion returns the opinion of a node, if more than half of its judges have one.
func sharedOpinion(id ring.NodeID, judges []ring.NodeID, byJudge map[ring.NodeID]opinions) (shared opinion, ok bool) {
	count := 0
	for _, judge := range judges {
		if o := byJudge[judge][id]; o.cause != None {
			if count++; !shared.isFresh {
				shared = o
			}
		}
	}
	return shared, 2*count > len(judges)
}
