package op

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Level says how many replicas must answer: a named level, or a number. The zero Level stands for
// the configured one.
type Level int16

// Named levels. A positive Level is a number of replicas.
const (
	LevelDefault Level = 0
	Quorum       Level = -1 // a majority of the replica set
	All          Level = -2 // the whole replica set
	LocalOne     Level = -3 // one replica in the coordinator's data centre
	LocalQuorum  Level = -4 // a majority of the replicas in the coordinator's data centre
	EachQuorum   Level = -5 // a majority in every data centre
	One          Level = 1
	Two          Level = 2
	Three        Level = 3
)

var levelNames = [...]struct {
	name  string
	level Level
}{
	{"one", One}, {"two", Two}, {"three", Three}, {"quorum", Quorum}, {"all", All},
	{"local_one", LocalOne}, {"local_quorum", LocalQuorum}, {"each_quorum", EachQuorum},
}

// MaxLevel is the highest level given as a number. No replica set is larger.
const MaxLevel = 64

// ParseLevel parses a level as clients and the configuration write it: a name in upper or lower
// case, or a number from 1 to MaxLevel.
func ParseLevel(s string) (Level, error) {
	for _, l := range levelNames {
		if strings.EqualFold(s, l.name) {
			return l.level, nil
		}
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > MaxLevel {
		return 0, fmt.Errorf("level %q is not one of one, two, three, quorum, all, local_one, local_quorum, each_quorum or a number from 1 to %d", s, MaxLevel)
	}
	return Level(n), nil
}

// String returns the level as ParseLevel reads it. The default level is "-".
func (l Level) String() string {
	if l == LevelDefault {
		return "-"
	}
	for _, n := range levelNames {
		if n.level == l {
			return n.name
		}
	}
	return strconv.Itoa(int(l))
}

// Count returns how many of n replicas the level needs, of which local are in the coordinator's
// data centre. For EachQuorum it returns a majority of all; a tally counts that level per data
// centre.
func (l Level) Count(n, local int) int {
	switch l {
	case Quorum, EachQuorum, LevelDefault:
		return n/2 + 1
	case All:
		return n
	case LocalOne:
		return 1
	case LocalQuorum:
		return local/2 + 1
	}
	return int(l)
}

// Mode says whether fallbacks count towards a quorum.
type Mode uint8

// Sloppy counts fallbacks, Strict does not. ModeDefault stands for the configured mode.
const (
	ModeDefault Mode = iota
	Sloppy
	Strict
	// NoFallbacks is Sloppy without fallbacks, so it makes no key strict. Only a move to the profile redis uses it.
	NoFallbacks
)

// ParseMode parses "sloppy" or "strict", in upper or lower case.
func ParseMode(s string) (Mode, error) {
	switch {
	case strings.EqualFold(s, "sloppy"):
		return Sloppy, nil
	case strings.EqualFold(s, "strict"):
		return Strict, nil
	}
	return 0, fmt.Errorf("mode %q is neither sloppy nor strict", s)
}

func (m Mode) String() string {
	switch m {
	case Sloppy:
		return "sloppy"
	case Strict:
		return "strict"
	}
	return "-"
}

// Levels are the consistency settings of a request or connection. A zero field stands for the
// configured value.
type Levels struct {
	R, W    Level
	Mode    Mode
	Raised  bool // a strict key has made the request strict, and not its client
	Timeout time.Duration
	// Limit is how long the request waits for nodes that are heard; see package liveness. The coordinator sets it
	// together with a default timeout. With 0, Timeout is the end.
	Limit time.Duration
}

// Or returns l with its zero fields replaced by those of d.
func (l Levels) Or(d Levels) Levels {
	if l.R == LevelDefault {
		l.R = d.R
	}
	if l.W == LevelDefault {
		l.W = d.W
	}
	if l.Mode == ModeDefault {
		l.Mode, l.Raised = d.Mode, d.Raised
	}
	if l.Timeout == 0 {
		l.Timeout = d.Timeout
	}
	return l
}

// IsMajority reports whether the level asks for more than half of n replicas, in all data centres.
// Only requests at such a level are linearizable.
func (l Level) IsMajority(n int) bool {
	return l != LocalOne && l != LocalQuorum && 2*l.Count(n, 0) > n
}

// IsLocal reports whether the level counts only replicas of certain data centres.
func (l Level) IsLocal() bool { return l == LocalOne || l == LocalQuorum || l == EachQuorum }

// IsNearby reports whether the level counts only replicas in the data centre of the client's node.
func (l Level) IsNearby() bool { return l == LocalOne || l == LocalQuorum }

// Prefixes names keys by their beginnings.
type Prefixes []string

// Match reports whether a key has one of the prefixes.
func (ps Prefixes) Match(key []byte) bool {
	return slices.ContainsFunc(ps, func(p string) bool { return len(key) >= len(p) && string(key[:len(p)]) == p })
}

// StrictKeys says of which keys every write is strict.
type StrictKeys struct {
	Prefixes Prefixes
	All      bool
}

// Has reports whether a key is one of them.
func (s StrictKeys) Has(key []byte) bool { return s.All || s.Prefixes.Match(key) }

// IsEmpty reports whether there are none.
func (s StrictKeys) IsEmpty() bool { return !s.All && len(s.Prefixes) == 0 }

// Equal reports whether both name the same keys in the same way.
func (s StrictKeys) Equal(t StrictKeys) bool {
	return s.All == t.All && slices.Equal(s.Prefixes, t.Prefixes)
}
