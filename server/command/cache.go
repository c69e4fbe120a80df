package command

import "kvstore/cluster/keyspace/evict"

// TextOOM returns the error for a write that adds data to a full cache. It begins with the text of Redis, which
// clients know.
func (e *Env) TextOOM() string {
	const text = "OOM command not allowed when used memory > 'maxmemory'."
	if e.Cache.SparesStrictKeys() {
		return text + " Strict keys are evicted only with cache.evict_strict = true."
	}
	return text
}

// Room returns the state of the fullest replica of the keys of a call.
func (e *Env) Room(cmd *Command, db uint8, args [][]byte) (room evict.Room) {
	cmd.EachStoredKey(db, args, func(db uint8, key []byte) { room = max(room, e.Cache.Admit(db, key)) })
	return room
}

func (e *Env) cacheStats() evict.Stats {
	if e.Cache == nil {
		return evict.Stats{}
	}
	return e.Cache.Stats()
}

// useCache notes the keys of a script's call as used, and returns the error if the cache has no room for it. As
// in Redis, a script that has written may go on.
func (h *scriptHost) useCache(cmd *Command, args [][]byte) (refusal string) {
	cmd.EachStoredKey(h.session.DB, args, h.env.Cache.Touch)
	if cmd.Flags&DenyOOM != 0 && !h.wrote && h.env.Room(cmd, h.session.DB, args) == evict.Full {
		return h.env.TextOOM()
	}
	h.wrote = h.wrote || cmd.Writes()
	return ""
}
