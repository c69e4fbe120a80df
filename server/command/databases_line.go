package command

import (
	"errors"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/config/profile"
	"kvstore/storage/key"
)

// With a strict profile a line divides the databases: 252 is sloppy, and all others are strict. The selected database
// decides the mode of a request, so a request may use only databases on that side.

const (
	textCrossesLine = "ERR database 252 is sloppy and the others are strict, so a command, transaction or script cannot use both kinds; nothing was written"
	textIsStrict    = "ERR this database is strict: SELECT 252 for the one that takes sloppy writes"
	textIsSloppy    = "ERR database 252 is sloppy: SELECT another one for strict commands"
)

// profile returns the profile that the ring stores, or None.
func (e *Env) profile() profile.Profile {
	if r := e.Topology.Ring(); r != nil {
		return r.Profile
	}
	return profile.None
}

// isStrict reports whether the profile makes all keys of a database strict.
func (e *Env) isStrict(db uint8) bool { return db != key.Sloppy && e.profile().IsStrict() }

// LevelsIn returns the levels that apply in a database, if a client asks for some. Zero fields stay those of the
// configuration, which fit every strict database.
func (e *Env) LevelsIn(db uint8, asked op.Levels) op.Levels {
	if db != key.Sloppy && asked.Mode != op.Sloppy && asked.W == op.LevelDefault {
		return asked
	}
	switch p := e.profile(); {
	case db == key.Sloppy && p.HasSloppyDatabase():
		asked.Mode = op.Sloppy
	case p.IsStrict():
		n, configured := e.Requests.Replication()
		return quorum.RaiseToStrict(asked.Or(op.Levels{W: configured.W, Mode: op.Strict}), n)
	}
	return asked
}

// allowsMode replies with an error if the selected database cannot have a mode.
func (c *Ctx) allowsMode(m op.Mode) bool {
	switch p, isSloppy := c.Env.profile(), c.Session.DB == key.Sloppy; {
	case m == op.Sloppy && !isSloppy && p.IsStrict():
		c.Error(textIsStrict)
	case m == op.Strict && isSloppy && p.HasSloppyDatabase():
		c.Error(textIsSloppy)
	default:
		return true
	}
	return false
}

// crossesLine reports whether a call names a database on the other side of the line, or executes a transaction that
// watches a key there. Only a SELECT outside of transactions and scripts may change sides.
func (e *Env) crossesLine(s *Session, inScript bool, cmd *Command, args [][]byte) (crosses bool) {
	note := func(db uint8, _ []byte) { crosses = crosses || (db == key.Sloppy) != (s.DB == key.Sloppy) }
	switch {
	case cmd.Has(Executes) && s.InMulti:
		crosses = s.Multi.crossesLine // it may have been queued before a move
		s.Multi.watches.eachWatched(note)
	case cmd.Databases == nil, !cmd.CheckArity(len(args)), cmd.Has(Selects) && !s.InMulti && !inScript:
		return false
	default:
		for _, number := range cmd.Databases(args) {
			if db, text := e.parseDB(number); text == "" {
				note(db, nil)
			}
		}
	}
	if crosses && s.InMulti {
		s.Multi.crossesLine = true
	}
	return crosses && e.profile().HasSloppyDatabase()
}

// ExplainRaised names the sloppy database in the error of a write whose client has asked for less than a majority.
func (e *Env) ExplainRaised(r *op.Request) error {
	isRaisedWrite := r.Levels.Raised && r.Op != nil && r.Op.Write
	if isRaisedWrite && errors.Is(r.Err, op.ErrNoQuorum) && e.profile().IsStrict() {
		return explained{r.Err, "a write needs a majority in every database but 252"}
	}
	return r.Err
}
