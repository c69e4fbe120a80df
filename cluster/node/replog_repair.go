package node

import (
	"errors"
	"slices"

	"kvstore/cluster/merkle"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
)

// This file keeps the other ways of changing a copy away from a partition with a replicated log.

// ErrHasLog refuses a change of the ring.
var ErrHasLog = errors.New("the partition has a replicated log, so it can neither move nor be doubled")

// permitRing implements member.Options.Permit.
func (n *Node) permitRing(before, next *ring.Ring) error {
	sorted := func(r *ring.Ring) []ring.NodeID { return slices.Sorted(slices.Values(r.Replicas(0))) }
	if !n.hasLog(before) {
		return nil
	}
	if next.Preparing || !n.hasLog(next) || !slices.Equal(sorted(before), sorted(next)) {
		return ErrHasLog
	}
	return nil
}

// besideLog returns the store that anti-entropy gets.
func (n *Node) besideLog(s comparedStore) merkle.Store {
	if n.Logs == nil {
		return s
	}
	return storeBesideLog{s}
}

// storeBesideLog leaves out the records that belong to the log, so that a round goes on for the sloppy database.
type storeBesideLog struct{ comparedStore }

func (s storeBesideLog) isLogged(stored []byte) bool {
	db, isObject := key.Database(stored)
	return isObject && s.IsLeftToLog(db)
}

func (s storeBesideLog) Repair(records []replica.Record, replaceUpTo hlc.Timestamp) error {
	others := slices.DeleteFunc(slices.Clone(records), func(r replica.Record) bool { return s.isLogged(r.Key) })
	return s.comparedStore.Repair(others, replaceUpTo)
}

func (s storeBesideLog) DropOld(stored []byte, upTo hlc.Timestamp) (yielded bool, err error) {
	if s.isLogged(stored) {
		return false, nil
	}
	return s.comparedStore.DropOld(stored, upTo)
}

// NewArrival has all records go through Repair.
func (storeBesideLog) NewArrival(ring.Token, int) *replica.Arrival { return nil }

func (s storeBesideLog) Pull(k replica.Key, from replica.Peer, rule replica.MergeRule) error {
	if s.IsLeftToLog(k.DB) {
		return nil
	}
	return s.comparedStore.Pull(k, from, rule)
}

func (s storeBesideLog) Push(k replica.Key, to replica.Peer, after hlc.Timestamp) error {
	if s.IsLeftToLog(k.DB) {
		return nil
	}
	return s.comparedStore.Push(k, to, after)
}

// noteDamage opens a hole in each log if damage has cost the store records of keys, or the state of a log. Anti-entropy
// ends such a loss without the records that belong to a log. The log stores its state again with the hole.
func (s *replicatedLogs) noteDamage() {
	n := s.n
	for _, l := range n.Logs.All() {
		ofKeys := n.Storage.LostIn(key.AppendToken(nil, 0), key.AppendToken(nil, uint64(ring.TokenEnd)))
		if len(ofKeys)+len(n.Replica.Broken()) > 0 || hasLostLogStates(n.Storage) {
			l.OpenHole()
			n.commits.EndTurn()
		}
	}
}

// hasLostLogStates reports whether damage may have uncovered an older state of a log.
func hasLostLogStates(db *storage.DB) bool {
	return len(db.LostIn(key.AppendSystem(nil, replog.Space, nil), key.AppendSystem(nil, replog.Space+1, nil))) > 0
}
