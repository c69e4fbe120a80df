package pubsub

import (
	"bytes"
	"strconv"
	"strings"

	"kvstore/cluster/op"
	storagekey "kvstore/storage/key"
)

// Events is a set of keyspace events: a op.EventClass, and the flags below.
type Events uint32

const (
	byKey   Events = 1 << (16 + iota) // publish the event on the channel of the key
	byEvent                           // publish the key on the channel of the event
	misses                            // reads of missing keys
)

// eventLetters has the letters of Redis's notify-keyspace-events.
var eventLetters = map[rune]Events{
	'K': byKey, 'E': byEvent, 'm': misses,
	'g': Events(op.EventGeneric), '$': Events(op.EventString), 'l': Events(op.EventList),
	's': Events(op.EventSet), 'h': Events(op.EventHash), 'z': Events(op.EventSortedSet),
	't': Events(op.EventStream), 'x': Events(op.EventExpired), 'n': Events(op.EventNew),
	'e': Events(op.EventEvicted), 'd': Events(op.EventModule), 'A': Events(op.EventNew - 1 | op.EventEvicted | op.EventModule),
}

// ParseEvents returns the events that a setting names. It ignores the letters of events that never
// happen.
func ParseEvents(setting string) (e Events) {
	for _, letter := range setting {
		e |= eventLetters[letter]
	}
	return e
}

func (e Events) has(class op.EventClass) bool { return e&Events(class) != 0 }

// eventPrefix begins the names of the channels of keyspace events.
const eventPrefix = "__key"

// mayMatchEvents reports whether a pattern may match a channel of keyspace events.
func mayMatchEvents(pattern string) bool {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		pattern = pattern[:i]
	}
	return strings.HasPrefix(pattern, eventPrefix) || strings.HasPrefix(eventPrefix, pattern)
}

// SetEvents changes this node's setting. Every node publishes the events that any node's setting
// names, because clients configure only the node that they are connected to.
func (h *Hub) SetEvents(setting string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if setting != "" {
		h.setLocal(h.open(settings, setting), interest{clients: 1})
	}
	for name, t := range h.topics[settings] {
		if name != setting && t.local.clients > 0 {
			h.setLocal(t, interest{})
		}
	}
}

// Publishes reports whether a client of any node may listen to a class of events.
func (h *Hub) Publishes(class op.EventClass) bool { return Events(h.events.Load()).has(class) }

// ReportsMisses reports whether Missed publishes anything.
func (h *Hub) ReportsMisses() bool { return Events(h.events.Load())&misses != 0 }

// Missed publishes that a client has read a key that does not exist.
func (h *Hub) Missed(db uint8, key []byte) { h.publishEvent(db, key, "keymiss") }

// The beginnings of the channels of keyspace events. The database and "__:" follow.
const keyspaceChannels, keyeventChannels = "__keyspace@", "__keyevent@"

// KeyOfEvent returns the key that a message is about, if it is a keyspace event.
func KeyOfEvent(channel, payload []byte) (key []byte, isEvent bool) {
	if bytes.HasPrefix(channel, []byte(keyspaceChannels)) {
		_, key, isEvent = bytes.Cut(channel, []byte("__:"))
		return key, isEvent
	}
	return payload, bytes.HasPrefix(channel, []byte(keyeventChannels))
}

func (h *Hub) publishEvent(db uint8, key []byte, event string) {
	channel := func(space string, name []byte) []byte {
		b := append(make([]byte, 0, 16+len(name)), space...)
		return append(append(strconv.AppendInt(b, int64(storagekey.DatabaseNumber(db)), 10), "__:"...), name...)
	}
	e := Events(h.events.Load())
	if e&byKey != 0 {
		h.Publish(Channel, channel(keyspaceChannels, key), []byte(event))
	}
	if e&byEvent != 0 {
		h.Publish(Channel, channel(keyeventChannels, []byte(event)), key)
	}
}
