package clientpause

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// stamp orders the commands. It is the time in Unix microseconds, or above that of an earlier command.
type stamp uint64

// pause is what CLIENT PAUSE has asked for.
type pause struct {
	at    stamp
	until time.Time
	all   bool // reads wait too
}

// with returns p with the later end and the stricter mode of two pauses.
func (p pause) with(other pause) pause {
	if other.until.After(p.until) {
		p.until = other.until
	}
	p.all = p.all || other.all
	return p
}

// state is what a node knows of the commands. A pause stays in it after its time, so that a late copy is recognized.
type state struct {
	ended  stamp                 // of the last CLIENT UNPAUSE
	pauses map[ring.NodeID]pause // the last one after that from the clients of each node
}

// merge adds what another node knows. Each copy of a pause ends later by its time on the way, so the earliest end applies.
func (s *state) merge(other state) {
	for id, p := range other.pauses {
		if known := s.pauses[id]; p.at > known.at || p.at == known.at && p.until.Before(known.until) {
			s.pauses[id] = p
		}
	}
	s.ended = max(s.ended, other.ended)
	maps.DeleteFunc(s.pauses, func(_ ring.NodeID, p pause) bool { return p.at <= s.ended })
}

func (s *state) latest() stamp {
	latest := s.ended
	for _, p := range s.pauses {
		latest = max(latest, p.at)
	}
	return latest
}

// inForce combines the pauses after a stamp whose time is not over.
func (s *state) inForce(after stamp, now time.Time) (combined pause) {
	for _, p := range s.pauses {
		if p.at > after && p.until.After(now) {
			combined = combined.with(p)
		}
	}
	return combined
}

// encode returns no bytes before the first command, and otherwise these uvarints:
//
//	ended ‖ for each pause: node ‖ stamp ‖ nanoseconds left ‖ 1 if reads wait too, else 0
func (s *state) encode(now time.Time) []byte {
	if s.latest() == 0 {
		return nil
	}
	out := binary.AppendUvarint(nil, uint64(s.ended))
	for _, id := range slices.Sorted(maps.Keys(s.pauses)) {
		p, all := s.pauses[id], uint64(0)
		if p.all {
			all = 1
		}
		for _, n := range []uint64{uint64(id), uint64(p.at), uint64(max(p.until.Sub(now), 0)), all} {
			out = binary.AppendUvarint(out, n)
		}
	}
	return out
}

func decode(encoded []byte, now time.Time) (s state, _ error) {
	if len(encoded) == 0 {
		return s, nil
	}
	in := codec.NewReader(encoded)
	s = state{ended: stamp(in.Uvarint()), pauses: map[ring.NodeID]pause{}}
	for in.More() {
		id := ring.NodeID(in.Uvarint())
		s.pauses[id] = pause{at: stamp(in.Uvarint()), until: now.Add(time.Duration(in.Uvarint())), all: in.Uvarint() != 0}
	}
	if in.Failed() {
		return state{}, call.ErrMalformed
	}
	return s, nil
}
