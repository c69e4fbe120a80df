package command

import (
	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/resp"
)

// Verdict is the result of the guards. The zero Verdict lets a command run.
type Verdict struct {
	Refusal   []byte // an error reply
	Voids     bool   // the refusal also discards what a script has written so far
	NeedsRoom bool   // a bounded cache is making room for the command
}

// Guard decides whether a client may run or queue a command now. For a wrapper such as QUORUM CALL, it must also be
// asked about the command inside.
func (e *Env) Guard(s *Session, cmd *Command, args [][]byte) Verdict {
	return e.guard(s, nil, cmd, args)
}

// guard is the one list of the reasons to refuse a command, however it is spelt. script is nil unless a script calls it.
func (e *Env) guard(s *Session, script *scriptHost, cmd *Command, args [][]byte) Verdict {
	if cmd.disabled {
		return Verdict{Refusal: AppendUnknownCommand(nil, args)}
	}
	if text := e.checkRights(s, script, cmd, args); text != "" {
		return Verdict{Refusal: redcon.AppendError(nil, text)}
	}
	if protocol := cmd.protocolFor(args); protocol != 0 && !e.Topology.AllowsProtocol(protocol) {
		return Verdict{Refusal: AppendError(nil, op.ErrOldMember)}
	}
	if e.crossesLine(s, script != nil, cmd, args) {
		return Verdict{Refusal: redcon.AppendError(nil, textCrossesLine), Voids: true}
	}
	if s.InMulti && cmd.Has(Flushes) && (&Ctx{Session: s, Env: e}).sharesSlots() {
		return Verdict{Refusal: redcon.AppendError(nil, textShardFlush)}
	}
	if !e.Cache.IsActive() || cmd.Rewrite != nil {
		return Verdict{}
	}
	switch room := e.useCache(s, script, cmd, args); room {
	case evict.Full:
		return Verdict{Refusal: redcon.AppendError(nil, e.textOOM())}
	default:
		return Verdict{NeedsRoom: room == evict.Soon}
	}
}

// checkRights returns the error for a caller that lacks the login or the rights.
func (e *Env) checkRights(s *Session, script *scriptHost, cmd *Command, args [][]byte) (refusal string) {
	switch {
	case script != nil:
		return script.permit(cmd, args)
	case s.MayDoAll():
		return ""
	case !s.Authenticated && cmd.Flags&NoAuth == 0 && !e.Users.Open():
		return resp.ErrTextNoAuth
	}
	return e.Permit(s, cmd, args)
}

// MayDoAll reports whether the session's commands need no check of rights.
func (s *Session) MayDoAll() bool { return s.Authenticated && s.Account.User().Unrestricted }
