package lineage

import (
	"slices"

	"kvstore/cluster/internal/codec"
)

// Outcome is what has become of a write.
type Outcome uint8

// The outcomes.
const (
	Unknown Outcome = iota
	Ran             // the key has its effect, or has had it
	NotRun          // no version of the key has come from it
)

// Verdict is what Judge has found out about a write.
type Verdict struct {
	Outcome
	Reply []byte // of a write that has run; nil if its signature is bare
}

// Judge returns a verdict for each name. links are those of the key, in any order, and may repeat.
func Judge(s *State, links []byte, names []Name) []Verdict {
	others := make(map[stamp]link)
	for l := range linksIn(links) {
		others[l.made] = l
	}
	// The walk moves the key's ancestors out of others. It knows nothing of the versions up to gap.
	var ancestors []link
	gap, visited := s.horizon, make(map[stamp]bool)
	for next := slices.Clone(s.versions); len(next) > 0; next = next[1:] {
		switch l, found := others[next[0]]; {
		case found:
			delete(others, l.made)
			ancestors, visited[l.made] = append(ancestors, l), true
			for r := codec.NewReader(l.replaced); r.More(); {
				next = append(next, readStamp(&r))
			}
		case !visited[next[0]]:
			gap = max(gap, next[0].Time)
		}
	}

	verdicts, index := make([]Verdict, len(names)), make(map[Name]int)
	for i, n := range names {
		if index[n] = i; n.Time >= gap {
			verdicts[i].Outcome = NotRun
		}
	}
	note := func(l link, as Outcome) {
		for name, reply := range l.signers {
			if i, asked := index[name]; asked {
				verdicts[i] = Verdict{as, reply}
			}
		}
	}
	if !s.Strict { // without terms, a version that any replica has got may have been read
		for _, l := range others {
			note(l, Unknown)
		}
	}
	for _, l := range slices.Backward(ancestors) { // the last run of a write counts
		note(l, Ran)
	}
	return verdicts
}
