package op

// EventClass is a set of the classes of keyspace events.
type EventClass uint16

// The classes of keyspace events.
const (
	EventGeneric EventClass = 1 << iota // of commands for all types: del, expire, rename_from
	EventString
	EventList
	EventSet
	EventHash
	EventSortedSet
	EventStream
	EventExpired // the deadline of a key has passed
	EventNew     // a key was created
	EventChange  // no event: all changes are wanted, for caches in clients
	EventEvicted // a bounded cache has deleted the key
	EventModule  // of the types that Redis has in modules
)

// Notify names the keyspace event of the call's effect, such as "set" or "lpush". A call may name
// several events. They are published in this order once the effect is stored. Operations never name
// the events "new" and "expired".
func (c *Call) Notify(class EventClass, event string) {
	if c.Notifies&class != 0 {
		c.Events = append(c.Events, event)
	}
}
