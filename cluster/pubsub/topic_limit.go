package pubsub

import "errors"

// The interest of a node must fit into one notice. Its clients share maxInterest as they come. The rest
// is a reserve for clients that hold little, so a client that has reached the limit stops no other.
const (
	maxInterest = MaxMessage
	// The reserves end here. Subscribers cannot take the last part, which is for blocked clients.
	maxSubscribed = maxInterest + 4<<20
	maxWaiting    = maxBehind - 2*window
	// reserveShare is the ratio of what must stay free in the reserve to what a client holds. So each
	// further client finds room, however much the earlier ones have asked for.
	reserveShare = 8

	topicSize = 32
)

// ErrTooMany refuses interest above the limit.
var ErrTooMany = errors.New("the names of the channels, patterns and awaited keys of this node exceed 32 MiB, and this client has its share")

// SizeOf returns what a topic counts for.
func SizeOf(name string) int { return len(name) + topicSize }

// admits reports whether a client that holds some interest may add more. end is that of its reserve.
// The caller holds mu.
func (h *Hub) admits(held, more, end int) bool {
	size := h.size + more
	return size <= maxInterest || reserveShare*(held+more) <= end-size
}
