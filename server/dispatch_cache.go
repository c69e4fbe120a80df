package server

import (
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/server/command"
)

// roomRetry is the pause of a command that waits for room.
const roomRetry = 5 * time.Millisecond

// useCache notes the keys of a command as used. It holds back a write while a bounded cache makes room for
// it, and refuses it if there is none. If decided is true, dispatch returns began.
func (s *session) useCache(cmd *command.Command, args [][]byte) (decided, began bool) {
	env, adds := s.server.env, cmd.Flags&command.DenyOOM != 0
	room := evict.Free
	if adds || cmd.RunsScript() && env.MayWrite(cmd, args) {
		room = env.Room(cmd, s.client.DB, args)
	}
	switch {
	case room == evict.Soon:
		s.retry.after(roomRetry)
		return true, false
	case room == evict.Full && adds:
		s.refuse(cmd, []byte("-"+env.TextOOM()+"\r\n"))
		return true, true
	case !s.client.NoTouch || cmd.Name == "touch":
		cmd.EachStoredKey(s.client.DB, args, env.Cache.Touch)
	}
	return false, false
}
