package command

import (
	"slices"
	"time"

	"kvstore/cluster/pubsub"
	"kvstore/resp"
	"kvstore/server/acl"
)

// Permit checks a call of a session. If its user may not make it, Permit adds that to ACL LOG and returns
// the error. Otherwise it returns "". EXEC needs the rights for all queued commands, because rights may
// have changed since, and a transaction runs whole or not at all.
func (e *Env) Permit(s *Session, cmd *Command, args [][]byte) (refusal string) {
	u := s.Account.User()
	db := s.DB
	if s.InMulti {
		db = s.Multi.db
	}
	d := e.Table.check(u, db, cmd, args)
	if cmd == e.Table.exec && s.InMulti {
		s.Multi.EachCommand(func(queued *Command, db uint8, args [][]byte) {
			if d.reason == acl.Allowed {
				d = e.Table.check(u, db, queued, args)
			}
		})
	}
	if d.reason == acl.Allowed {
		return ""
	}
	if e.isBeyondDatabases(d) {
		return resp.ErrTextDBIndex
	}
	s.LastCommand = cmd
	e.logDenial(s, acl.Incident{Reason: d.reason, Context: s.aclContext(), Object: d.object(), User: u.Name})
	return d.errorText("NOPERM ", u)
}

// check checks a call of a script against the rights that the client's node has sent.
func (t *Tx) check(cmd *Command, args [][]byte) denial {
	if len(t.User) == 0 {
		return denial{}
	}
	if t.user == nil {
		t.user = t.env.Users.WithRights(string(t.User))
	}
	return t.env.Table.check(t.user, t.session.DB, cmd, args)
}

// permit is Env.Permit for a call of a script.
func (t *Tx) permit(cmd *Command, args [][]byte) (refusal string) {
	d := t.check(cmd, args)
	if d.reason == acl.Allowed {
		return ""
	}
	client := t.session
	client.LastCommand, client.Account = t.program, acl.Fixed(t.user)
	t.env.logDenial(&client, acl.Incident{Reason: d.reason, Context: "lua", Object: d.object(), User: t.user.Name})
	return d.errorText("ERR ACL failure in script: ", t.user)
}

// Revoked reports whether the session's user is gone, or may not have one of its subscriptions.
func (s *Session) Revoked() bool {
	u := s.Account.User()
	lost := func(kind pubsub.Kind) bool {
		return slices.ContainsFunc(s.Push.Subscriptions(kind), func(name string) bool { return !u.AllowsChannel(name, kind == pubsub.Pattern) })
	}
	return u.Gone || !u.Unrestricted && (lost(pubsub.Channel) || lost(pubsub.Pattern) || lost(pubsub.Shard))
}

// Allows reports whether a user may run a command without keys, given as "info" or "config|set".
func (t *Table) Allows(u *acl.User, name string) bool {
	return t.check(u, 0, t.find([]byte(name)), nil).reason == acl.Allowed
}

// LogAdminDenial adds a request to the admin port to ACL LOG.
func (e *Env) LogAdminDenial(reason acl.Reason, object, user, addr string) {
	e.logDenial(&Session{Addr: addr}, acl.Incident{Reason: reason, Context: "admin", Object: object, User: user})
}

func (e *Env) logDenial(s *Session, what acl.Incident) {
	client := appendClient(nil, &ClientInfo{Session: *s}, time.Now())
	e.Users.Log.Add(what, string(client[:len(client)-1]))
}

// aclContext returns the context of the session's next command in ACL LOG.
func (s *Session) aclContext() string {
	if s.InMulti {
		return "multi"
	}
	return "toplevel"
}

func (s *Session) userName() string {
	if s.Account == nil {
		return acl.Default
	}
	return s.Account.User().Name
}
