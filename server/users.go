package server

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
		s.closeAfterReplies() // before the next message can reach it
	}
}
