package liveness

import "time"

// Contact says how well one node reaches another; see the package comment.
type Contact uint8

// The contacts, from the worst to the best.
const (
	Lost Contact = iota
	Quiet
	Heard
	Fit // it is heard, is not degraded, and lacks no writes
)

func (c Contact) String() string { return [...]string{"lost", "quiet", "heard", "fit"}[c] }

// Support is the patience that a node states in its answer to a ping. Messages carry these numbers.
type Support uint8

// The kinds of support. 0 belongs to old releases.
const (
	Withdrawn Support = iota + 1 // the answer prolongs no lease
	Short                        // the asker is lost after LostAfter
	Long                         // it is lost only after LongLostAfter, for at least SupportFor
)

// ContactAfter returns the contact with a connected peer that has been silent for a time.
func ContactAfter(silence, lostAfter time.Duration) Contact {
	switch {
	case silence >= lostAfter:
		return Lost
	case silence >= QuietAfter:
		return Quiet
	}
	return Heard
}
