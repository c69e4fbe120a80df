package command

import (
	"context"
	"strconv"
	"time"

	"kvstore/cluster/op"
	"kvstore/config/profile"
	"kvstore/resp"
	"kvstore/storage/key"
)

// ourVersion is the kvstore version that introduced our own commands.
const ourVersion = "0.1.0"

// kvstoreCommands returns the commands that Redis does not have.
func kvstoreCommands() []*Command {
	return []*Command{healthCommand(), quorumCommand(), vclockCommand()}
}

// quorumCommand returns QUORUM, which controls how many replicas must answer.
func quorumCommand() *Command {
	const flags = Loading | Stale
	level := func(name string) Arg { return stringArg(name) }
	c := &Command{
		Name: "quorum", Arity: -1, Flags: flags, Since: ourVersion, Complexity: "O(1)",
		Summary: "Returns the connection's consistency levels: how many replicas must answer its reads and writes.",
		Local:   runQuorum,
		Sub: []*Command{
			{
				Name: "set", Arity: -3, Flags: flags | NoMulti, Since: ourVersion, Complexity: "O(1)",
				Summary: "Changes the connection's consistency levels, mode and timeout. Omitted ones do not change.",
				Args: []Arg{level("read-level").after("R").optional(), level("write-level").after("W").optional(),
					oneOf("mode", tokenArg("sloppy", "SLOPPY"), tokenArg("strict", "STRICT")).optional(),
					integerArg("milliseconds").after("TIMEOUT").optional()},
				Local: runQuorumSet,
			},
			{
				Name: "reset", Arity: 2, Flags: flags | NoMulti, Since: ourVersion, Complexity: "O(1)",
				Summary: "Resets the connection to the configured settings.",
				Local:   func(c *Ctx) { c.Session.Levels = op.Levels{}; c.OK() },
			},
			{
				Name: "call", Arity: -5, Flags: flags | NoMulti | MovableKeys, Since: ourVersion,
				Complexity: "Depends on the command.",
				Summary:    "Runs one command on keys with the given consistency levels. `-` keeps the connection's level.",
				// Most commands have their key here. Clients route by it.
				FirstKey: 5, LastKey: 5, Step: 1, KeyUse: KeyRW | KeyIncomplete | KeyVariable,
				KeyNote: "The keys are those of the command.",
				Args:    []Arg{level("read-level"), level("write-level"), stringArg("command"), stringArg("arg").optional().multiple()},
				Rewrite: rewriteQuorumCall,
			},
			{
				Name: "strict", Arity: -3, Flags: flags | NoMulti | MovableKeys, Since: ourVersion,
				Complexity: "Depends on the command.",
				Summary:    "Runs one command or script linearizably: in strict mode, at levels of a majority or more.",
				FirstKey:   3, LastKey: 3, Step: 1, KeyUse: KeyRW | KeyIncomplete | KeyVariable,
				KeyNote: "The keys are those of the command.",
				Args:    []Arg{stringArg("command"), stringArg("arg").optional().multiple()},
				Rewrite: rewriteQuorumStrict,
			},
			{
				Name: "linearizable", Arity: 2, Flags: flags, Since: ourVersion, Complexity: "O(1)",
				Summary: "Returns 1 if the connection's mode and levels make its commands linearizable.",
				Local:   runQuorumLinearizable,
			},
			{
				Name: "key", Arity: 3, Flags: ReadOnly, Since: ourVersion, Complexity: "O(1)",
				FirstKey: 2, LastKey: 2, Step: 1, KeyUse: KeyRO,
				Summary: "Returns the placement of a key: slot, partition, epoch, replicas and their fallbacks.",
				Args:    []Arg{keyArg("key")},
				Wait:    runQuorumKey,
			},
			{
				Name: "help", Arity: 2, Flags: flags, Since: ourVersion, Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local:   runQuorumHelp,
			},
		},
	}
	inFamily(c, GroupKvstore, CatConnection)
	return c
}

func runQuorumHelp(c *Ctx) {
	c.help("QUORUM",
		"(no subcommand)", "    Return the connection's settings: n, r, w, mode and timeout.",
		"    A timeout of 0 means the configured timeouts.",
		"SET [R <level>] [W <level>] [SLOPPY|STRICT] [TIMEOUT <ms>]", "    Change the connection's settings.",
		"    SLOPPY lets fallbacks take writes for replicas that are down, STRICT counts replicas only.",
		"    With the profile redis, database 252 is sloppy, and the others are strict and write to a majority.",
		"    Levels: one two three quorum all local_one local_quorum each_quorum or a number.",
		"RESET", "    Return to the configured settings.",
		"CALL <r> <w> <command> [<arg> ...]", "    Run one command at these levels. - keeps the connection's level.",
		"STRICT <command> [<arg> ...]", "    Run one command or script in strict mode, at levels of a majority or more.",
		"LINEARIZABLE", "    Return 1 if the connection's commands are linearizable, otherwise 0.",
		"KEY <key>", "    Return the slot, partition, epoch and replicas of a key, the fallbacks of replicas",
		"    that are down, and the number of hints for the key on each node.")
}

func runQuorum(c *Ctx) {
	n, configured := c.Env.Requests.Replication()
	l := c.Env.LevelsIn(c.Session.DB, c.Session.Levels).Or(configured)
	if c.Env.profile() == profile.MovingToRedis && c.Session.DB != key.Sloppy && !l.W.IsMajority(n) {
		l.W = op.Quorum // the primary raises it
	}
	c.Map(5)
	c.BulkString("n")
	c.Int(int64(n))
	c.BulkString("r")
	c.BulkString(l.R.String())
	c.BulkString("w")
	c.BulkString(l.W.String())
	c.BulkString("mode")
	c.BulkString(l.Mode.String())
	c.BulkString("timeout")
	c.Int(l.Timeout.Milliseconds())
}

// maxQuorumTimeout limits how long a node keeps a request that gets no answer.
const maxQuorumTimeout = time.Hour

func runQuorumSet(c *Ctx) {
	l := c.Session.Levels
	for args := c.Args[2:]; len(args) > 0; {
		if mode, err := op.ParseMode(string(args[0])); err == nil {
			if !c.allowsMode(mode) {
				return
			}
			l.Mode = mode
			args = args[1:]
			continue
		}
		if len(args) < 2 {
			c.Error(resp.ErrTextSyntax)
			return
		}
		ok := true
		switch word, value := args[0], args[1]; {
		case equalFold(word, "r"):
			l.R, ok = c.parseLevel(value)
		case equalFold(word, "w"):
			l.W, ok = c.parseLevel(value)
		case equalFold(word, "timeout"):
			ms, isNumber := resp.ParseInt64(value)
			if ok = isNumber && ms > 0 && ms <= maxQuorumTimeout.Milliseconds(); !ok {
				c.Error("ERR timeout must be from 1 to " + strconv.FormatInt(maxQuorumTimeout.Milliseconds(), 10) + " milliseconds")
			}
			l.Timeout = time.Duration(ms) * time.Millisecond
		default:
			c.Error(resp.ErrTextSyntax)
			ok = false
		}
		if !ok {
			return
		}
		args = args[2:]
	}
	c.Session.Levels = l
	c.OK()
}

// parseLevel parses a consistency level. It replies with an error if the level is invalid or
// exceeds the configured N.
func (c *Ctx) parseLevel(word []byte) (op.Level, bool) {
	l, err := op.ParseLevel(string(word))
	if err != nil {
		c.Error(printable([]byte("ERR " + err.Error())))
		return 0, false
	}
	if n, _ := c.Env.Requests.Replication(); l.Count(n, n) > n {
		c.errorAbout("ERR level '", word, "' cannot be met: a key has N="+strconv.Itoa(n)+" replicas")
		return 0, false
	}
	return l, true
}

// wrapped returns the command inside QUORUM CALL or QUORUM STRICT.
func wrapped(args [][]byte) [][]byte {
	if equalFold(args[1], "call") {
		return args[4:]
	}
	return args[2:]
}

// rewriteQuorumCall returns the command and the levels of QUORUM CALL r w command [arg ...].
func rewriteQuorumCall(c *Ctx) (args [][]byte, levels op.Levels, ok bool) {
	for i, level := range []*op.Level{&levels.R, &levels.W} {
		if word := c.Args[2+i]; string(word) != "-" {
			if *level, ok = c.parseLevel(word); !ok {
				return nil, levels, false
			}
		}
	}
	return wrapped(c.Args), levels, c.mayWrap("QUORUM CALL")
}

// mayWrap replies with an error if the command inside a wrapper cannot run there.
func (c *Ctx) mayWrap(wrapper string) bool {
	inner, out := c.Env.Table.Resolve(c.Out, wrapped(c.Args))
	c.Out = out
	switch {
	case inner == nil:
	case inner.Rewrite != nil:
		c.Error("ERR " + wrapper + " cannot run another QUORUM " + upper(inner.Name))
	case inner.KeySpecs == nil && !inner.disabled: // the guards say that it is unknown
		c.Error("ERR " + wrapper + " runs commands that name keys, which '" + inner.FullName() + "' does not")
	default:
		return true
	}
	return false
}

// rewriteQuorumStrict returns the command and the levels of QUORUM STRICT command [arg ...]. It
// refuses a command that would not be linearizable.
func rewriteQuorumStrict(c *Ctx) (args [][]byte, levels op.Levels, ok bool) {
	if !c.allowsMode(op.Strict) {
		return nil, levels, false
	}
	n, configured := c.Env.Requests.Replication()
	levels = op.Levels{Mode: op.Strict}.Or(c.levels()).Or(configured)
	for _, l := range []*op.Level{&levels.R, &levels.W} {
		if *l == op.LocalOne || *l == op.LocalQuorum {
			c.Error("ERR QUORUM STRICT needs a majority of all replicas, not " + l.String() + ": use QUORUM SET R quorum W quorum")
			return nil, levels, false
		}
		if *l > 0 && int(*l) <= n/2+1 { // quorum remains a majority while N grows
			*l = op.Quorum
		}
	}
	return wrapped(c.Args), levels, c.mayWrap("QUORUM STRICT")
}

func runQuorumLinearizable(c *Ctx) {
	n, configured := c.Env.Requests.Replication()
	if l := c.levels().Or(configured); l.Mode == op.Strict && l.R.IsMajority(n) && l.W.IsMajority(n) {
		c.Int(1)
	} else {
		c.Int(0)
	}
}

func runQuorumKey(ctx context.Context, c *Ctx) {
	info, err := c.Env.Topology.KeyInfo(ctx, c.Session.DB, c.Args[2])
	if err != nil {
		c.Err = err
		return
	}
	c.Map(4)
	c.BulkString("slot")
	c.Int(int64(info.Slot))
	c.BulkString("partition")
	c.Int(int64(info.Partition))
	c.BulkString("epoch")
	c.Int(int64(info.Epoch))
	c.BulkString("replicas")
	c.Array(len(info.Replicas))
	for _, r := range info.Replicas {
		fields := [...][2]string{{"id", r.ID.String()}, {"name", r.Name}, {"address", r.Addr}, {"dc", r.DC},
			{"rack", r.Rack}, {"role", r.Role}, {"state", r.State}, {"for", r.For}}
		c.Map(len(fields) + 1)
		for _, f := range fields {
			c.BulkString(f[0])
			c.BulkString(f[1])
		}
		c.BulkString("hints")
		c.Int(int64(r.Hints))
	}
}
