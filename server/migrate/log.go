package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// reach says what a command does to its keys.
type reach uint8

const (
	edits     reach = iota // the result depends on the key's value
	expires                // the same, and it changes the deadline
	replaces               // the result does not depend on the old values
	combines               // values flow from keys to keys
	flushes                // it concerns whole databases
	functions              // it concerns libraries
	opaque                 // a script, whose keys are unknown
)

// command is a write of the source, in the form that kvstore takes.
type command struct {
	name          string // in lower case
	db            int
	args          [][]byte
	reach         reach
	keys          []key // that it writes
	reads         []key // further keys on which the result depends
	deadline      int   // the index of an argument that is a deadline in Unix milliseconds, or 0
	fieldDeadline int   // the same for deadlines of fields, or of a payload that has some
	refused       error // why kvstore cannot run it, or nil
	loss          error // what kvstore does not keep of its arguments, or nil
}

// subject returns what a message names for a command: its first key, or else its name.
func (c command) subject() key {
	if len(c.keys) == 0 {
		return key{c.db, c.name}
	}
	return c.keys[0]
}

// abilities says which commands a target can run.
type abilities struct {
	has func(command string) bool
	limits
	selection Selection
	parse     func(args [][]byte) error // nil leaves the options to the target
}

// commandLog reads an append-only file or a replication stream.
type commandLog struct {
	client.Reader
	abilities

	db       int
	open     bool      // MULTI has come, and EXEC has not
	unit     []command // so far
	boundary int64     // the offset behind the last whole unit
	baseDB   int       // the database there
	names    map[string]string
}

func newLog(r client.Reader, db int, takes abilities) *commandLog {
	return &commandLog{Reader: r, abilities: takes, db: db, baseDB: db, boundary: r.Offset, names: map[string]string{}}
}

// next returns the commands of the next unit, which are valid until the next call. There may be none.
// After io.EOF the log goes on where it was.
func (l *commandLog) next() (unit []command, err error) {
	for {
		args, err := l.Command()
		if err != nil {
			return nil, err
		}
		if !l.open {
			l.unit = l.unit[:0]
		}
		switch name := l.lower(args[0]); name {
		case "multi":
			l.open = true
		case "exec":
			l.open = false
		case "select":
			db, err := strconv.ParseUint(string(args[len(args)-1]), 10, 31)
			if err != nil {
				return nil, errors.New("SELECT names no database")
			}
			l.db = int(db)
		default:
			from := len(l.unit)
			l.unit = translate(l.unit, command{name: name, db: l.db, args: args})
			for i := len(l.unit) - 1; i >= from; i-- {
				if l.selection.narrow(&l.unit[i]) {
					l.check(&l.unit[i])
				} else {
					l.unit = slices.Delete(l.unit, i, i+1)
				}
			}
		}
		if !l.open {
			l.boundary, l.baseDB = l.Offset, l.db
			return l.unit, nil
		}
	}
}

// lower returns a name in lower case. It allocates only for the first use of a name.
func (l *commandLog) lower(name []byte) string {
	const mostNames = 1000
	lower, known := l.names[string(name)]
	if !known {
		if lower = lowerCase(name); len(l.names) < mostNames {
			l.names[string(name)] = lower
		}
	}
	return lower
}

// check finds out whether the target can run a command.
func (l *commandLog) check(c *command) {
	if c.refused == nil && !l.has(c.name) {
		c.refused = fmt.Errorf("keys written by %.40q, which kvstore lacks", c.args[0])
	}
	if c.fieldDeadline > 0 && c.name != "restore" {
		c.mapDeadlines(func(deadline int64) int64 {
			c.loss = lossOf(rdb.Element{Deadline: deadline})
			return min(deadline, lastFieldDeadline)
		})
	}
	c.checkNumbers()
	if c.refused == nil && l.parse != nil && c.name != "restore" { // translateRestore has checked that
		if err := l.parse(c.args); err != nil {
			c.refused = fmt.Errorf("keys written by %s, which kvstore refuses: %w", outline(c.args, c.keys...), err)
		}
	}
	if l.maxValue > 0 && slices.ContainsFunc(c.args, func(arg []byte) bool { return len(arg) > l.maxValue }) {
		c.refused = errLongValue
	}
	if c.name != "del" && c.name != "unlink" && slices.ContainsFunc(c.keys, func(k key) bool { return len(k.name) > maxKey }) {
		c.refused = errLongKey
	}
	if !l.hasDatabase(c.db) || len(c.keys) > 0 && !l.hasDatabase(c.keys[len(c.keys)-1].db) {
		c.refused = l.refuseDatabase()
	}
}

// requests are units on their way to the target.
type requests struct {
	client.Commands
	db     int       // that the commands so far select; -1 at first
	sent   []command // in order
	owners []span    // for each reply, the part of sent that it is about
}

type span struct{ from, to int32 }

func (r *requests) reset() {
	r.Reset()
	clear(r.sent)
	r.db, r.sent, r.owners = -1, r.sent[:0], r.owners[:0]
}

func (r *requests) isFull() bool { return r.N >= 2*batchKeys || len(r.Bytes) > batchBytes }

// add adds a unit. Several commands become a transaction.
func (r *requests) add(unit []command) {
	if len(unit) == 0 {
		return
	}
	r.use(unit[0].db)
	if len(unit) > 1 {
		r.Begin("MULTI", 0)
	}
	for _, c := range unit {
		r.use(c.db)
		r.Add(c.args)
	}
	if len(unit) > 1 {
		r.Begin("EXEC", 0)
	}
	if unit[0].db != r.db {
		r.db = -1 // a transaction that fails selects nothing
	}
	owner := span{int32(len(r.sent)), int32(len(r.sent) + len(unit))}
	for r.sent = append(r.sent, unit...); len(r.owners) < r.N; {
		r.owners = append(r.owners, owner)
	}
}

func (r *requests) use(db int) {
	if db != r.db {
		r.db = db
		r.Begin("SELECT", 1).Int(int64(db))
	}
}

// send sends the requests once, and calls failed for each unit that may not have taken effect.
func (r *requests) send(c *client.Conn, failed func(unit []command, err error)) error {
	answered, last := 0, span{}
	fail := func(i int, err error) {
		if owner := r.owners[i]; owner != last {
			last = owner
			failed(r.sent[owner.from:owner.to], err)
		}
	}
	err := c.Exchange(&r.Commands, func(i int, reply client.Reply) {
		if answered++; reply.Kind == '-' || reply.Kind == '*' && reply.Err() != nil {
			fail(i, reply.Err())
		}
	})
	for i := answered; i < r.N; i++ {
		fail(i, err)
	}
	return err
}
