package command

import (
	"slices"
	"strconv"

	"kvstore/resp"
	"kvstore/server/acl"
	"kvstore/storage/key"
)

// checkDatabases checks the databases that a call uses. db is the selected one.
func checkDatabases(s *acl.Selector, db uint8, cmd *Command, args [][]byte) denial {
	switch {
	case !s.LimitsDatabases(), cmd.Rewrite != nil:
		return denial{}
	case cmd.Has(AllDatabases), cmd.usesSelected() && !s.AllowsDatabase(key.DatabaseNumber(db)):
		return denial{reason: acl.DeniedDatabase, cmd: cmd}
	case cmd.Databases == nil, !cmd.CheckArity(len(args)):
		return denial{}
	}
	var d denial
	for _, arg := range slices.Backward(cmd.Databases(args)) {
		if n, ok := resp.ParseInt64(arg); !ok || n < 0 || n >= key.MaxDatabases {
			return denial{} // the call fails by itself
		} else if !s.AllowsDatabase(int(n)) {
			d = denial{reason: acl.DeniedDatabase, cmd: cmd, name: arg}
		}
	}
	return d
}

// usesSelected reports whether the command needs the right to the selected database.
func (c *Command) usesSelected() bool {
	hasKeys := slices.ContainsFunc(c.KeySpecs, func(s KeySpec) bool { return s.Use&KeyNotKey == 0 })
	isOnData := c.Categories&(CatKeyspace|CatRead|CatWrite) != 0 || c.Has(ListsKeys)
	return hasKeys || isOnData && c.Databases == nil
}

// isBeyondDatabases reports whether a denial is about a database that this node does not have. The call is refused
// nevertheless, because the node that would run it may have more.
func (e *Env) isBeyondDatabases(d denial) bool {
	number, _ := strconv.Atoi(string(d.name))
	return d.reason == acl.DeniedDatabase && number >= e.databases() && number != key.SloppyNumber
}

// argumentsFrom returns a Command.Databases for all arguments from a position on.
func argumentsFrom(first int) func(args [][]byte) [][]byte {
	return func(args [][]byte) [][]byte { return args[first:] }
}

// copyDatabases is Command.Databases of COPY.
func copyDatabases(args [][]byte) (numbers [][]byte) {
	for i := 3; i+1 < len(args); i++ {
		if equalFold(args[i], "db") {
			numbers = append(numbers, args[i+1])
		}
	}
	return numbers
}
