package ring

import (
	"errors"
	"fmt"

	"kvstore/config/profile"
)

// Agreement is the way in which the partitions decide strict writes. It never goes back from logs to registers.
type Agreement uint8

// The agreements.
const (
	ByRegisters Agreement = iota // each key by itself
	Switching                    // still by registers, which are made equal; the next ring ends that
	ByLogs                       // by a replicated log for each partition, which has all keys outside the sloppy database
	ByMixedLogs                  // likewise, but any database may also have keys that are not strict, which pass no log
)

func (a Agreement) String() string {
	return [...]string{"registers", "nothing, during the switch", "replicated logs", "replicated logs, beside sloppy keys"}[a]
}

// HasLogs reports whether replicated logs decide.
func (a Agreement) HasLogs() bool { return a >= ByLogs }

// LogsFor returns the agreement of a cluster that gets its logs under a profile.
func LogsFor(p profile.Profile) Agreement {
	if p.IsStrict() {
		return ByLogs
	}
	return ByMixedLogs
}

// inNextRing returns that of a successor that changes something else.
func (a Agreement) inNextRing() Agreement {
	if a == Switching {
		return ByRegisters
	}
	return a
}

// BeginSwitch returns the ring that precedes the first one with logs. Only the next ring can be that one.
func BeginSwitch(r *Ring) (*Ring, error) {
	if r.Agreement.HasLogs() {
		return nil, fmt.Errorf("%w: the partitions have logs already", ErrStale)
	}
	d := r.draft()
	d.Agreement, d.Preparing = Switching, true
	return d.sealInOrder()
}

// EndSwitch returns the first ring with logs. It wraps ErrStale unless r is begun, which is the result of BeginSwitch.
func EndSwitch(r, begun *Ring) (*Ring, error) {
	if r.Agreement != Switching || r.Hash() != begun.Hash() {
		return nil, fmt.Errorf("%w: the ring has changed while the replicas were compared", ErrStale)
	}
	d := r.draft()
	d.Agreement = LogsFor(r.Profile)
	return d.sealInOrder()
}

// BeginsLogs reports whether r has logs, and an earlier ring has none.
func (r *Ring) BeginsLogs(before *Ring) bool {
	return r.Agreement.HasLogs() && !before.Agreement.HasLogs()
}

func (r *Ring) checkAgreement() error {
	switch {
	case r.Agreement == ByRegisters:
		return nil
	case r.Agreement > ByMixedLogs, r.Agreement == Switching && !r.Preparing:
		return errors.New("unknown agreement")
	case r.Profile == profile.None:
		return errors.New("replicated logs need a profile")
	case r.Agreement == ByLogs && !r.Profile.IsStrict():
		return errors.New("logs for all keys need a strict profile")
	case r.Agreement == Switching && len(r.Transfers) > 0:
		return errors.New("partitions are moving")
	}
	return nil
}
