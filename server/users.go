package server

import (
	"github.com/tidwall/redcon"

	"kvstore/resp"
	"kvstore/server/command"
)

// mayDoAll reports whether the session's commands need no check.
func (s *session) mayDoAll() bool {
	return s.client.Authenticated && s.client.Account.User().Unrestricted
}

// permits checks the login and the rights for a command. If it returns false, it has rejected the command.
func (s *session) permits(cmd *command.Command, args [][]byte) bool {
	env, refusal := s.server.env, resp.ErrTextNoAuth
	if s.client.Account.User().Gone {
		s.closeAfterReplies()
		return false
	}
	if s.client.Authenticated || cmd.Flags&command.NoAuth != 0 || env.Users.Open() {
		if refusal = env.Permit(&s.client, cmd, args); refusal == "" {
			return true
		}
	}
	s.countStarted(cmd)
	s.server.stats.Commands[cmd.Index()].Rejected.Add(1)
	s.reject(redcon.AppendError(nil, refusal))
	return false
}

// usersChanged has each session check its user.
func (s *Server) usersChanged() {
	for _, n := range s.allSessions() {
		n.conn.Post((*checkUser)(n))
	}
}

// checkUser is the Work that ends a session whose user is gone, or has lost one of its channels.
type checkUser session

func (w *checkUser) Run() {
	switch s := (*session)(w); {
	case s.flow.isClosed():
	case s.client.Account.User().Outdated:
		s.conn.Abort()
	case !s.flow.isClosing() && s.client.Revoked():
		s.server.Kill(s.client.ID)
		(*closeSession)(s).Run() // before the next message can reach it
	}
}
