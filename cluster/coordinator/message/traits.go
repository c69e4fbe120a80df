package message

import (
	"errors"

	"kvstore/cluster/op"
)

// Traits say what an error means for another attempt. An error without any has stored nothing, and is final.
type Traits uint8

// The traits.
const (
	// InDoubt says that the attempt may have stored an effect. Only package retry can tell.
	InDoubt Traits = 1 << iota
	// Unanswered says that other nodes have not done their part in time.
	Unanswered
	// Contended says that other clients have kept the keys.
	Contended
	// Moving says that the partition passes to another node. That earns the time of a handover.
	Moving
	// VoidsRun says that one run of a transaction has stored nothing. The next one is part of the same attempt.
	VoidsRun
	// OfDisk says that the disk of one node takes no writes. Another replica may.
	OfDisk
	// Refused says that a node takes no work at present. Only a client that is blocked anyway waits for that to end.
	Refused

	// Passing are the traits of errors that may be gone soon.
	Passing = Unanswered | Contended | Moving
)

// traits is the only list of the errors that allow another attempt. An error comes before the one that it wraps.
var traits = [...]struct {
	err error
	Traits
}{
	{ErrConflict, Contended | VoidsRun},
	{ErrGaveWay, Contended | VoidsRun},
	{ErrStrict, Contended | VoidsRun},
	{ErrMoved, Moving | VoidsRun},
	{ErrUndecided, Unanswered | VoidsRun},
	{ErrPeerLost, Unanswered | VoidsRun},
	{ErrLost, InDoubt},
	{op.ErrTimeout, Unanswered | InDoubt},
	{op.ErrNoQuorum, Unanswered},
	{op.ErrContended, Contended},
	{op.ErrChanging, Moving},
	{op.ErrOverloaded, Refused},
	{op.ErrNotReady, Refused},
	{op.ErrFull, OfDisk},
	{op.ErrShortage, OfDisk},
	{op.ErrReadOnly, OfDisk},
	{op.ErrSlow, OfDisk},
}

// TraitsOf returns the traits of an error, which may be nil.
func TraitsOf(err error) Traits {
	for i := 0; err != nil && i < len(traits); i++ {
		if errors.Is(err, traits[i].err) {
			return traits[i].Traits
		}
	}
	return 0
}

// Has reports whether t has any of some traits.
func (t Traits) Has(some Traits) bool { return t&some != 0 }

// MayRepeat reports whether the attempt has stored nothing, and another one may succeed.
func (t Traits) MayRepeat(onlyReads bool) bool {
	return t.Has(Passing) && (onlyReads || !t.Has(InDoubt))
}

// MayWaitOn reports whether a blocked client has taken nothing, and may go on waiting.
func (t Traits) MayWaitOn() bool { return t.MayRepeat(false) || t.Has(Refused) }

// IsDiskRefusal reports whether an error has the trait OfDisk.
func IsDiskRefusal(err error) bool { return TraitsOf(err).Has(OfDisk) }
