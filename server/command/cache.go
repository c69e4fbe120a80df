package command

import (
	"kvstore/cluster/keyspace/evict"
)

// textOOM returns the error for a write that adds data to a full cache. It begins with the text of Redis, which
// clients know.
func (e *Env) textOOM() string {
	text := "OOM command not allowed when used memory > 'maxmemory'."
	if e.Cache.SparesDatabases() {
		text += " Only the databases of cache.evict_databases are evicted."
	}
	if e.Cache.SparesStrictKeys() {
		text += " The profile dynamo evicts no strict keys."
	}
	return text
}

func (e *Env) cacheStats() evict.Stats {
	if e.Cache == nil {
		return evict.Stats{}
	}
	return e.Cache.Stats()
}

// useCache returns whether a bounded cache has room for a call. If so, it notes the keys of the call as used.
func (e *Env) useCache(s *Session, script *scriptHost, cmd *Command, args [][]byte) (room evict.Room) {
	switch {
	case script != nil: // it cannot wait; as in Redis, it may go on once it has written
		if !script.wrote && e.roomFor(cmd, s.DB, args) == evict.Full {
			return evict.Full
		}
		script.wrote = script.wrote || cmd.Writes()
	case cmd.Has(Executes) && s.InMulti: // the cache may have filled since they were queued
		s.Multi.EachCommand(func(queued *Command, db uint8, args [][]byte) { room = max(room, e.roomFor(queued, db, args)) })
	default:
		room = e.roomFor(cmd, s.DB, args)
	}
	if room == evict.Free && (!s.NoTouch || cmd.Name == "touch") {
		cmd.EachStoredKey(s.DB, args, e.Cache.Touch)
	}
	return room
}

// roomFor returns the state of the fullest replica of the keys to which a call may add data. A script waits for room,
// but only its calls are refused.
func (e *Env) roomFor(cmd *Command, db uint8, args [][]byte) (room evict.Room) {
	adds := cmd.Flags&DenyOOM != 0
	if adds || cmd.RunsScript() && e.MayWrite(cmd, args) {
		cmd.EachStoredKey(db, args, func(db uint8, key []byte) { room = max(room, e.Cache.Admit(db, key)) })
	}
	if room == evict.Full && !adds {
		return evict.Free
	}
	return room
}
