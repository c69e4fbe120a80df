package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/server/rdb"
)

// Selection says which databases move: one, or with the zero Selection all. Within this package a key has the number
// that its database gets at the destination, so only the readers of the origin translate.
type Selection struct {
	isOne    bool
	from, to int
}

// Set reads FROM[:TO]. It makes a Selection a flag.Value.
func (s *Selection) Set(text string) error {
	first, second, hasBoth := strings.Cut(text, ":")
	if !hasBoth {
		second = first
	}
	from, fromErr := strconv.ParseUint(first, 10, 31)
	to, toErr := strconv.ParseUint(second, 10, 31)
	switch {
	case s.isOne:
		return errors.New("it may be given once; move further databases by further commands")
	case cmp.Or(fromErr, toErr) != nil:
		return errors.New("want the number of a database, or FROM:TO as in 0:3")
	}
	*s = Selection{true, int(from), int(to)}
	return nil
}

// String returns FROM:TO, or "" for all databases.
func (s Selection) String() string {
	if !s.isOne {
		return ""
	}
	return fmt.Sprint(s.from, ":", s.to)
}

// atDestination returns the Selection for the server that gets the keys. It translates nothing.
func (s Selection) atDestination() Selection { return Selection{s.isOne, s.to, s.to} }

// own returns the number by which the server knows a database that moves.
func (s Selection) own(db int) int {
	if s.isOne {
		return s.from
	}
	return db
}

// place names the keys of a server in a message.
func (s Selection) place(server string) string {
	if !s.isOne {
		return server
	}
	return fmt.Sprintf("database %d of %s", s.to, server)
}

// nextStep returns the line that comes before "safe to switch" for one database. No server can pause less than all.
func (s Selection) nextStep(origin, destination string, pause time.Duration) string {
	return fmt.Sprintf("%s holds all writes for %v, those to its other databases too: point the application at %s. CLIENT UNPAUSE then ends the pause\n",
		origin, pause, s.place(destination))
}

// lastStep says how the operator keeps clients from writing to an origin.
func (s Selection) lastStep(origin string) string {
	if !s.isOne {
		return "stop all servers of " + origin
	}
	return fmt.Sprintf("make sure that no client uses database %d of %s", s.from, origin)
}

// takes reports whether a key of a file moves, and gives it its new database.
func (s Selection) takes(r *rdb.Record) bool {
	if !s.isOne {
		return true
	}
	moves := r.DB == uint64(s.from)
	r.DB = uint64(s.to)
	return moves
}

var (
	errOtherDatabase = errors.New("values that come from a database outside of --db")
	errAnyDatabase   = errors.New("scripts and FUNCTION RESTORE, which can change more than --db allows")
)

// narrow reports whether a translated command concerns the selection, and rewrites it so that it touches no other
// database. If the result depends on another one, the command is refused. Commands on libraries stay as they are.
func (s Selection) narrow(c *command) bool {
	isOther := func(k key) bool { return k.db != s.from }
	switch {
	case !s.isOne:
		return true
	case c.reach == functions:
	case c.reach == opaque:
		c.refused = errAnyDatabase
	case c.name == "flushall", c.name == "flushdb" && c.db == s.from:
		c.become("flushdb", c.args[1:]...)
	case c.name == "swapdb" && (c.number(1) == s.from) != (c.number(2) == s.from):
		c.reach, c.refused = opaque, errOtherDatabase
	default:
		if c.keys = slices.DeleteFunc(c.keys, isOther); len(c.keys) == 0 {
			return false
		}
		s.narrowFlow(c)
	}
	c.db = s.to
	for _, keys := range [][]key{c.keys, c.reads} {
		for i := range keys {
			keys[i].db = s.to
		}
	}
	return true
}

// narrowFlow rewrites the commands that name a second database. c writes a key of the selection.
func (s Selection) narrowFlow(c *command) {
	switch {
	case c.db != s.from:
		c.reads, c.refused = nil, errOtherDatabase
	case c.name == "move":
		c.become("del", c.args[1])
		c.reach = replaces
	case c.name == "copy":
		for at := c.option(3, "db"); at > 0; at = c.option(3, "db") {
			c.args = slices.Delete(c.args, at, min(at+2, len(c.args)))
		}
	}
}

var databasesRule = regexp.MustCompile(`^(\(?)db=([0-9,]+)(\)?)$`)

// renumber rewrites the rules that limit users to databases, so that they name no other database of the destination.
func (s Selection) renumber(all users) users {
	for _, rules := range all {
		for i, rule := range rules {
			switch parts := databasesRule.FindStringSubmatch(rule); {
			case !s.isOne, parts == nil:
			case slices.Contains(strings.Split(parts[2], ","), strconv.Itoa(s.from)):
				rules[i] = parts[1] + "db=" + strconv.Itoa(s.to) + parts[3]
			default:
				rules[i] = parts[1] + "resetdbs" + parts[3]
			}
		}
	}
	return all
}

// confine returns the rules of a user, in which each selector that may use all databases gets only that of the move.
func (s Selection) confine(rules []string) (confined []string) {
	if !s.isOne {
		return rules
	}
	isLimited := false
	for _, rule := range rules {
		word, beginsSelector := strings.CutPrefix(rule, "(")
		isLimited = isLimited && !beginsSelector || word == "resetdbs" || strings.HasPrefix(word, "db=")
		if isFirstRuleOfCommands(rule) && !isLimited {
			confined = append(confined, "db="+strconv.Itoa(s.to))
		}
		confined = append(confined, rule)
	}
	return confined
}
