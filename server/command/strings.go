package command

import (
	"slices"

	"kvstore/cluster/op"
)

// stringCommands returns Redis's string family.
func stringCommands() []*Command {
	all := slices.Concat(readCommands(), setCommands(), compareCommands(), editCommands(), counterCommands(), batchCommands())
	for _, c := range all {
		inFamily(c, GroupString, CatString)
	}
	return all
}

// readCommands returns the commands that return a value or a part of it.
func readCommands() []*Command {
	getRange := &op.Op{Name: "getrange", Outline: true, Run: runGetRange}
	return []*Command{
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "get", Arity: 2, Flags: ReadOnly | Fast, Since: "1.0.0", Complexity: costOfValue,
			Summary: "Returns the value of a key, or nil.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "get", Type: op.String, Run: runGet},
		}),
		oneKey(KeyRO, &Command{
			Name: "strlen", Arity: 2, Flags: ReadOnly | Fast, Since: "2.2.0", Complexity: "O(1)",
			Summary: "Returns the length of the value of a key in bytes.",
			Args:    []Arg{keyArg("key")},
			Op:      opStrlen,
		}),
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "getrange", Arity: 4, Flags: ReadOnly, Since: "2.4.0",
			Complexity: "O(N) where N is the number of bytes returned",
			Summary:    "Returns the part of a value between two offsets. Negative offsets count from the end.",
			Args:       []Arg{keyArg("key"), integerArg("start"), integerArg("end")},
			Op:         getRange,
		}),
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "substr", Arity: 4, Flags: ReadOnly, Since: "1.0.0",
			Complexity: "O(N) where N is the number of bytes returned",
			Deprecated: "2.0.0", ReplacedBy: "`GETRANGE`",
			Summary: "Returns the part of a value between two offsets.",
			Args:    []Arg{keyArg("key"), integerArg("start"), integerArg("end")},
			Op:      getRange,
		}),
		oneKey(KeyRW|KeyAccess|KeyDelete, &Command{
			Name: "getdel", Arity: 2, Flags: Write | Fast, Since: "6.2.0", Complexity: costOfValue,
			Summary:      "Returns the value of a key, then deletes the key.",
			Args:         []Arg{keyArg("key")},
			Op:           &op.Op{Name: "getdel", Type: op.String, Write: true, Run: runGetDel},
			ReturnsValue: always,
		}),
		oneKey(KeyRW|KeyAccess|KeyUpdate, &Command{
			Name: "getex", Arity: -2, Flags: Write | Fast, Since: "6.2.0", Complexity: costOfValue,
			KeyNote: "RW and UPDATE because it changes the TTL",
			Summary: "Returns the value of a key, and optionally sets or removes its expiration time.",
			Args: []Arg{keyArg("key"), oneOf("expiration",
				integerArg("seconds").after("EX"),
				integerArg("milliseconds").after("PX"),
				timeArg("unix-time-seconds").after("EXAT"),
				timeArg("unix-time-milliseconds").after("PXAT"),
				tokenArg("persist", "PERSIST"),
			).optional()},
			Op:           &op.Op{Name: "getex", Write: true, Run: runGetEx},
			ReturnsValue: always,
		}),
	}
}

// setCommands returns the commands that replace a value.
func setCommands() []*Command {
	return []*Command{
		oneKey(KeyRW|KeyAccess|KeyUpdate|KeyVariable, &Command{
			Name: "set", Arity: -3, Flags: Write | DenyOOM, Since: "1.0.0", Complexity: "O(1)",
			KeyNote: "RW and ACCESS due to the optional `GET` argument",
			Summary: "Sets the value of a key, with an optional condition and expiration time.",
			History: []Change{
				{"2.6.12", "Added `EX`, `PX`, `NX` and `XX`."},
				{"6.0.0", "Added `KEEPTTL`."},
				{"6.2.0", "Added `GET`, `EXAT` and `PXAT`."},
				{"7.0.0", "`NX` and `GET` may be combined."},
				{"8.4.0", "Added `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE`."},
			},
			Args: []Arg{keyArg("key"), stringArg("value"),
				oneOf("condition", append([]Arg{tokenArg("nx", "NX"), tokenArg("xx", "XX")}, comparisonArgs()...)...).since("2.6.12").optional(),
				tokenArg("get", "GET").since("6.2.0").optional(),
				oneOf("expiration",
					integerArg("seconds").after("EX").since("2.6.12"),
					integerArg("milliseconds").after("PX").since("2.6.12"),
					timeArg("unix-time-seconds").after("EXAT").since("6.2.0"),
					timeArg("unix-time-milliseconds").after("PXAT").since("6.2.0"),
					tokenArg("keepttl", "KEEPTTL").since("6.0.0"),
				).optional()},
			Op:           &op.Op{Name: "set", Write: true, Run: runSet, Depends: setDepends, Idempotent: setRepeats, Declines: setDeclines},
			Variant:      &Variant{When: setIsNewer, Op: &op.Op{Name: "set-if", Write: true, Run: runSet}},
			ReturnsValue: setReturns, keyUseOf: setKeyUse,
		}),
		oneKey(KeyOW|KeyInsert, &Command{
			Name: "setnx", Arity: 3, Flags: Write | DenyOOM | Fast, Since: "1.0.0", Complexity: "O(1)",
			Deprecated: "2.6.12", ReplacedBy: "`SET` with the `NX` argument",
			Summary: "Sets a key only if it does not exist.",
			Args:    []Arg{keyArg("key"), stringArg("value")},
			Op:      &op.Op{Name: "setnx", Write: true, Run: runSetNX, Declines: op.Always},
		}),
		oneKey(KeyOW|KeyUpdate, &Command{
			Name: "setex", Arity: 4, Flags: Write | DenyOOM, Since: "2.0.0", Complexity: "O(1)",
			Deprecated: "2.6.12", ReplacedBy: "`SET` with the `EX` argument",
			Summary: "Sets a key with a time to live in seconds.",
			Args:    []Arg{keyArg("key"), integerArg("seconds"), stringArg("value")},
			Op:      &op.Op{Name: "setex", Write: true, Run: runSetEx, Depends: op.Never, Idempotent: op.Always},
		}),
		oneKey(KeyOW|KeyUpdate, &Command{
			Name: "psetex", Arity: 4, Flags: Write | DenyOOM, Since: "2.6.0", Complexity: "O(1)",
			Deprecated: "2.6.12", ReplacedBy: "`SET` with the `PX` argument",
			Summary: "Sets a key with a time to live in milliseconds.",
			Args:    []Arg{keyArg("key"), integerArg("milliseconds"), stringArg("value")},
			Op:      &op.Op{Name: "psetex", Write: true, Run: runPSetEx, Depends: op.Never, Idempotent: op.Always},
		}),
		oneKey(KeyRW|KeyAccess|KeyUpdate, &Command{
			Name: "getset", Arity: 3, Flags: Write | DenyOOM | Fast, Since: "1.0.0", Complexity: costOfValue,
			Deprecated: "6.2.0", ReplacedBy: "`SET` with the `GET` argument",
			Summary:      "Sets a key and returns its old value.",
			Args:         []Arg{keyArg("key"), stringArg("value")},
			Op:           &op.Op{Name: "getset", Type: op.String, Write: true, Run: runGetSet},
			ReturnsValue: always,
		}),
	}
}

// editCommands returns the commands that change a part of a value.
func editCommands() []*Command {
	return []*Command{
		oneKey(KeyRW|KeyInsert, &Command{
			Name: "append", Arity: 3, Flags: Write | DenyOOM | Fast, Since: "2.0.0",
			Complexity: "O(N) where N is the number of bytes written",
			Summary:    "Appends a string to a value. Creates the key if it does not exist.",
			Args:       []Arg{keyArg("key"), stringArg("value")},
			Op:         &op.Op{Name: "append", Type: op.String, Write: true, Run: runAppend},
		}),
		oneKey(KeyRW|KeyUpdate, &Command{
			Name: "setrange", Arity: 4, Flags: Write | DenyOOM, Since: "2.2.0",
			Complexity: "O(N) where N is the number of bytes written",
			Summary:    "Overwrites a part of a value, starting at an offset. Fills a gap with zero bytes.",
			Args:       []Arg{keyArg("key"), integerArg("offset"), stringArg("value")},
			Op:         &op.Op{Name: "setrange", Write: true, Run: runSetRange},
		}),
	}
}

// counterCommands returns the commands that treat a value as a number.
func counterCommands() []*Command {
	const use = KeyRW | KeyAccess | KeyUpdate
	return []*Command{
		oneKey(use, &Command{
			Name: "incr", Arity: 2, Flags: Write | DenyOOM | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Adds one to the integer value of a key. Uses 0 as initial value if the key does not exist.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "incr", Write: true, Run: runIncr},
		}),
		oneKey(use, &Command{
			Name: "decr", Arity: 2, Flags: Write | DenyOOM | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Subtracts one from the integer value of a key. Uses 0 as initial value if the key does not exist.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "decr", Write: true, Run: runDecr},
		}),
		oneKey(use, &Command{
			Name: "incrby", Arity: 3, Flags: Write | DenyOOM | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Adds a number to the integer value of a key. Uses 0 as initial value if the key does not exist.",
			Args:    []Arg{keyArg("key"), integerArg("increment")},
			Op:      &op.Op{Name: "incrby", Write: true, Run: runIncrBy},
		}),
		oneKey(use, &Command{
			Name: "decrby", Arity: 3, Flags: Write | DenyOOM | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Subtracts a number from the integer value of a key. Uses 0 as initial value if the key does not exist.",
			Args:    []Arg{keyArg("key"), integerArg("decrement")},
			Op:      &op.Op{Name: "decrby", Write: true, Run: runDecrBy},
		}),
		oneKey(use, &Command{
			Name: "incrbyfloat", Arity: 3, Flags: Write | DenyOOM | Fast, Since: "2.6.0", Complexity: "O(1)",
			Summary: "Adds a number to the floating point value of a key.",
			Args:    []Arg{keyArg("key"), doubleArg("increment")},
			Op:      &op.Op{Name: "incrbyfloat", Type: op.String, Write: true, Run: runIncrByFloat},
		}),
		incrExCommand(),
	}
}

// batchCommands returns the commands on several keys. The operation on each key is atomic.
func batchCommands() []*Command {
	pairs := block("data", keyArg("key"), stringArg("value")).multiple()
	nx := newMSetNX()
	return []*Command{
		manyKeys(KeyRO|KeyAccess, 1, &Command{
			Name: "mget", Arity: -2, Flags: ReadOnly | Fast, Since: "1.0.0",
			Complexity: "O(N) where N is the number of keys",
			Tips:       []string{"request_policy:multi_shard"},
			Summary:    "Returns the values of several keys, and nil for keys that do not exist.",
			Args:       []Arg{keyArg("key").multiple()},
			Scatter:    reading(&op.Op{Name: "mget", Run: runGet}, GatherArray),
			Isolated:   true,
		}),
		manyKeys(KeyOW|KeyUpdate, 2, &Command{
			Name: "mset", Arity: -3, Flags: Write | DenyOOM, Since: "1.0.1",
			Complexity: "O(N) where N is the number of keys",
			Tips:       []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
			Summary:    "Sets several keys. It is atomic in strict mode, or if they have one slot.",
			Args:       []Arg{pairs},
			Scatter:    &Scatter{Op: &op.Op{Name: "mset", Write: true, Run: runMSetPart, Depends: op.Never, Idempotent: op.Always}, Reply: GatherOK},
			Isolated:   true,
		}),
		manyKeys(KeyOW|KeyInsert, 2, &Command{
			Name: "msetnx", Arity: -3, Flags: Write | DenyOOM, Since: "1.0.1",
			Complexity: "O(N) where N is the number of keys",
			Summary:    "Sets several keys if none of them exists.",
			Args:       []Arg{pairs},
			Wait:       nx.run, Isolated: true, WaitOps: nx.ops(),
		}),
		mSetExCommand(), lcsCommand(),
	}
}
