package command

import "kvstore/cluster/op"

// keyCommands returns the commands of Redis's generic family that work on keys of any type.
func keyCommands() []*Command {
	var all []*Command
	all = append(all, presenceCommands()...)
	all = append(all, deadlineCommands()...)
	all = append(all, expireCommands()...)
	all = append(all, moveCommands()...)
	all = append(all, iterationCommands()...)
	all = append(all, dumpCommands()...)
	all = append(all, objectCommand())
	for _, c := range all {
		inFamily(c, GroupGeneric, CatKeyspace)
	}
	return all
}

// presenceCommands returns the commands that look keys up or delete them.
func presenceCommands() []*Command {
	del := &Scatter{Op: &op.Op{Name: "del", Write: true, Run: runDel, Idempotent: op.Always, Outline: true}, Reply: GatherSum}
	exists := reading(&op.Op{Name: "exists", Outline: true, Run: runExists}, GatherSum)
	tips := []string{"request_policy:multi_shard", "response_policy:agg_sum"}
	return []*Command{
		manyKeys(KeyRM|KeyDelete, 1, &Command{
			Name: "del", Arity: -2, Flags: Write, Since: "1.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of keys",
			Summary:    "Deletes keys and returns how many existed.",
			Args:       []Arg{keyArg("key").multiple()},
			Scatter:    del,
		}),
		manyKeys(KeyRM|KeyDelete, 1, &Command{
			Name: "unlink", Arity: -2, Flags: Write | Fast, Since: "4.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of keys",
			Summary:    "Same as `DEL`, which never blocks to free memory.",
			Args:       []Arg{keyArg("key").multiple()},
			Scatter:    del,
		}),
		manyKeys(KeyRO, 1, &Command{
			Name: "exists", Arity: -2, Flags: ReadOnly | Fast, Since: "1.0.0", Tips: tips,
			Complexity: "O(N) where N is the number of keys",
			History:    []Change{{"3.0.3", "Accepts several keys."}},
			Summary:    "Returns how many of the keys exist. A key given twice counts twice.",
			Args:       []Arg{keyArg("key").multiple()},
			Scatter:    exists,
		}),
		manyKeys(KeyRO, 1, &Command{
			Name: "touch", Arity: -2, Flags: ReadOnly | Fast, Since: "3.2.1", Tips: tips,
			Complexity: "O(N) where N is the number of keys",
			Summary:    "Returns how many of the keys exist. It counts as a use of them in a bounded cache.",
			Args:       []Arg{keyArg("key").multiple()},
			Scatter:    exists,
		}),
		oneKey(KeyRO, &Command{
			Name: "type", Arity: 2, Flags: ReadOnly | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the type of the value of a key, or none.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "type", Outline: true, Run: runType},
		}),
	}
}

// deadlineComplexity is that of a new deadline, which is stored in one record with such a value.
const deadlineComplexity = "O(1), but O(N) in the length of a plain string or a document"

// deadlineCommands returns the commands that read or remove expiration times.
func deadlineCommands() []*Command {
	tips := []string{"nondeterministic_output"}
	history := []Change{{"2.8.0", "Returns -2 if the key does not exist."}}
	return []*Command{
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "ttl", Arity: 2, Flags: ReadOnly | Fast, Since: "1.0.0", Complexity: "O(1)", Tips: tips, History: history,
			Summary: "Returns the time to live of a key in seconds, -1 if it does not expire, -2 if it does not exist.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "ttl", Outline: true, Run: runTTL},
		}),
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "pttl", Arity: 2, Flags: ReadOnly | Fast, Since: "2.6.0", Complexity: "O(1)", Tips: tips, History: history,
			Summary: "Returns the time to live of a key in milliseconds, -1 if it does not expire, -2 if it does not exist.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "pttl", Outline: true, Run: runPTTL},
		}),
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "expiretime", Arity: 2, Flags: ReadOnly | Fast, Since: "7.0.0", Complexity: "O(1)",
			Summary: "Returns the expiration time of a key as Unix time in seconds, -1 if it has none, -2 if the key does not exist.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "expiretime", Outline: true, Run: runExpireTime},
		}),
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "pexpiretime", Arity: 2, Flags: ReadOnly | Fast, Since: "7.0.0", Complexity: "O(1)",
			Summary: "Returns the expiration time of a key as Unix time in milliseconds, -1 if it has none, -2 if the key does not exist.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "pexpiretime", Outline: true, Run: runPExpireTime},
		}),
		oneKey(KeyRW|KeyUpdate, &Command{
			Name: "persist", Arity: 2, Flags: Write | Fast, Since: "2.2.0", Complexity: deadlineComplexity,
			Summary: "Removes the expiration time of a key. Returns 1 if it had one.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "persist", Write: true, Run: runPersist},
		}),
	}
}

// expireCommands returns the commands that set expiration times. They differ in the format of the
// time.
func expireCommands() []*Command {
	command := func(name, since, summary string, time Arg, run func(*op.Call)) *Command {
		return oneKey(KeyRW|KeyUpdate, &Command{
			Name: name, Arity: -3, Flags: Write | Fast, Since: since, Complexity: deadlineComplexity,
			History: []Change{{"7.0.0", "Added `NX`, `XX`, `GT` and `LT`."}},
			Summary: summary,
			Args: []Arg{keyArg("key"), time, oneOf("condition",
				tokenArg("nx", "NX"), tokenArg("xx", "XX"), tokenArg("gt", "GT"), tokenArg("lt", "LT"),
			).since("7.0.0").optional()},
			Op: &op.Op{Name: name, Write: true, Run: run, Idempotent: func(args [][]byte) bool { return len(args) == 3 }},
		})
	}
	return []*Command{
		command("expire", "1.0.0", "Sets the time to live of a key in seconds.", integerArg("seconds"), runExpire),
		command("pexpire", "2.6.0", "Sets the time to live of a key in milliseconds.", integerArg("milliseconds"), runPExpire),
		command("expireat", "1.2.0", "Sets the expiration time of a key as Unix time in seconds.", timeArg("unix-time-seconds"), runExpireAt),
		command("pexpireat", "2.6.0", "Sets the expiration time of a key as Unix time in milliseconds.", timeArg("unix-time-milliseconds"), runPExpireAt),
	}
}

// moveCommands returns the commands that read one key and write another. Different nodes may hold
// the two keys.
func moveCommands() []*Command {
	m := newMover()
	return []*Command{
		{
			Name: "rename", Arity: 3, Flags: Write, Since: "1.0.0", Complexity: "O(N) where N is the length of the value",
			Summary:  "Renames a key and overwrites the destination.",
			FirstKey: 1, LastKey: 2, Step: 1,
			KeySpecs: []KeySpec{{First: 1, Step: 1, Use: KeyRW | KeyAccess | KeyDelete}, {First: 2, Step: 1, Use: KeyOW | KeyUpdate}},
			Args:     []Arg{keyArg("key"), keyArgAt("newkey", 1)},
			Wait:     m.rename, Isolated: true, WaitOps: m.ops(),
		},
		{
			Name: "renamenx", Arity: 3, Flags: Write | Fast, Since: "1.0.0", Complexity: "O(N) where N is the length of the value",
			History:  []Change{{"3.2.0", "Source and destination may be the same."}},
			Summary:  "Renames a key if the new name does not exist.",
			FirstKey: 1, LastKey: 2, Step: 1,
			KeySpecs: []KeySpec{{First: 1, Step: 1, Use: KeyRW | KeyAccess | KeyDelete}, {First: 2, Step: 1, Use: KeyOW | KeyInsert}},
			Args:     []Arg{keyArg("key"), keyArgAt("newkey", 1)},
			Wait:     m.renameNX, Isolated: true, WaitOps: m.ops(),
		},
		{
			Name: "copy", Databases: copyDatabases, Arity: -3, Flags: Write | DenyOOM, Since: "6.2.0", Complexity: "O(N) where N is the length of the value",
			Summary:  "Copies the value and expiration time of a key to another key, in this or another database.",
			FirstKey: 1, LastKey: 2, Step: 1,
			KeySpecs: []KeySpec{{First: 1, Step: 1, Use: KeyRO | KeyAccess}, {First: 2, Step: 1, Use: KeyOW | KeyUpdate}},
			Args: []Arg{keyArg("source"), keyArgAt("destination", 1),
				integerArg("destination-db").after("DB").optional(), tokenArg("replace", "REPLACE").optional()},
			Wait: m.copy, Isolated: true, WaitOps: m.ops(),
		},
		oneKey(keyUpdated|KeyAccess, &Command{
			Name: "move", Databases: argumentsFrom(2), Arity: 3, Flags: Write | Fast, Since: "1.0.0", Complexity: "O(N) in the size of the value",
			Summary: "Puts a key into another database, unless it exists there.",
			Args:    []Arg{keyArg("key"), integerArg("db")},
			Wait:    m.changeDB, Isolated: true, WaitOps: m.ops(),
		}),
	}
}

// iterationCommands returns the commands that iterate over the keys of a database.
func iterationCommands() []*Command {
	return []*Command{
		{
			Name: "keys", Arity: 2, Flags: ReadOnly, Categories: CatDangerous, Since: "1.0.0",
			Complexity: "O(N) where N is the number of keys in all databases",
			Tips:       []string{"request_policy:all_shards", "nondeterministic_output_order"},
			Summary:    "Returns all keys that match a pattern.",
			Args:       []Arg{patternArg("pattern")},
			Wait:       runKeys,
		},
		{
			Name: "randomkey", Arity: 1, Flags: ReadOnly, Since: "1.0.0", Complexity: "O(log(N))",
			Tips:    []string{"request_policy:all_shards", "response_policy:special", "nondeterministic_output"},
			Summary: "Returns a random key of the database.",
			Wait:    runRandomKey,
		},
		{
			Name: "scan", Arity: -2, Flags: ReadOnly, Since: "2.8.0",
			Complexity: "O(COUNT) for a call, O(N) for a whole scan, where N is the number of keys in all databases",
			Tips:       []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
			History:    []Change{{"6.0.0", "Added `TYPE`."}},
			Summary:    "Iterates over the keys of the database. Returns some keys and the next cursor, which is valid on any node.",
			Args: []Arg{integerArg("cursor"), patternArg("pattern").after("MATCH").optional(),
				integerArg("count").after("COUNT").optional(), stringArg("type").after("TYPE").since("6.0.0").optional()},
			Wait: runScan,
		},
	}
}
