package command

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
	"kvstore/server/rdb"
)

// dumpCommands returns the commands with which tools move keys between Redis and kvstore.
func dumpCommands() []*Command {
	all := []*Command{
		oneKey(KeyRO|KeyAccess, &Command{
			Name: "dump", Arity: 2, Flags: ReadOnly, Since: "2.6.0", Complexity: "O(N) in the size of the value",
			Tips:    []string{"nondeterministic_output"},
			Summary: "Returns a value in the format that `RESTORE` reads, here or in Redis.",
			Args:    []Arg{keyArg("key")},
			Op:      &op.Op{Name: "dump", Run: dumpFor(rdb.Redis)},
		}),
		oneKey(KeyOW|KeyUpdate, &Command{
			Name: "restore", Arity: -4, Flags: Write | DenyOOM, Categories: CatDangerous, Since: "2.6.0", Complexity: "O(N) in the size of the value",
			Summary: "Creates a key from a `DUMP` of kvstore, of Redis 6 to 8, or of Valkey. `IDLETIME` and `FREQ` have no effect.",
			Args: []Arg{keyArg("key"), integerArg("ttl"), stringArg("serialized-value"),
				tokenArg("replace", "REPLACE").since("3.0.0").optional(), tokenArg("absttl", "ABSTTL").since("5.0.0").optional(),
				integerArg("seconds").after("IDLETIME").since("5.0.0").optional(), integerArg("frequency").after("FREQ").since("5.0.0").optional()},
			Op: &op.Op{Name: "restore", Write: true, Run: runRestore}, Timeout: restoreTimeout,
		}),
	}
	asking := *all[1]
	asking.Name, asking.Since, asking.Flags = "restore-asking", "3.0.0", asking.Flags|Asking
	asking.Summary = "Is `RESTORE` that is never redirected. Nodes of Redis Cluster send it in `MIGRATE`."
	valkey := *all[0]
	valkey.Name, valkey.Since = "dump-valkey", "7.4.0"
	valkey.Summary = "Is `DUMP` for Valkey, which has a format of its own for hashes with expiring fields."
	valkey.Op = &op.Op{Name: valkey.Name, Run: dumpFor(rdb.Valkey)}
	return append(all, &asking, &valkey, migrateCommand())
}

// restoreTimeout gives a payload the time that SADD would get for its bytes and elements.
func restoreTimeout(c *Ctx, args [][]byte) time.Duration {
	const few, perElement, perMiB = 1024, time.Second / 20_000, time.Second / 8
	n := rdb.MaxElements(args[3])
	if n <= few {
		return 0
	}
	usual, _ := time.ParseDuration(c.ownSetting("replication.write_timeout"))
	return min(usual+time.Duration(n)*perElement+time.Duration(len(args[3])>>20)*perMiB, 30*time.Minute)
}

var dumpErrors = map[error]string{
	rdb.ErrChecksum: "ERR DUMP payload version or checksum are wrong",
	rdb.ErrFormat:   "ERR Bad data format",
	rdb.ErrTooLarge: "ERR the value is larger than server.max_value",
}

const textLongDump = "ERR the value is too large for DUMP"

// unpackedSize returns the size of a value whose zeros are not stored, and 0 for any other.
func unpackedSize(c *op.Call) int {
	if size := typeOf(c.Type()).unpacked; size != nil {
		return size(c.Collection(c.Type()))
	}
	if c.Chunked() != nil {
		return textOf(c).size
	}
	return 0
}

func dumpFor(d rdb.Dialect) func(*op.Call) {
	return ifExists(func(c *op.Call) {
		const limit = op.DefaultMaxValue
		if refusesCopy(c) {
			return
		}
		if unpackedSize(c) > limit {
			replyError(c, textLongDump)
		} else if b := appendDumpedValue([]byte{byte(dumpType(c, d))}, c, d, limit); len(b) > limit {
			replyError(c, textLongDump)
		} else {
			c.Out = resp.AppendBulk(c.Out, d.Seal(b))
		}
	})
}

// dumpedFrame is about what a dump adds to each element.
const dumpedFrame = 8

// appendDumpedValue appends the value of the key. It gives up when b is longer than limit.
func appendDumpedValue(b []byte, c *op.Call, d rdb.Dialect, limit int) []byte {
	size := len(c.Value)
	if c.Type().IsCollection() {
		col := c.Collection(c.Type())
		size = max(col.Bytes()+dumpedFrame*col.Len(), unpackedSize(c))
	}
	if c.ReserveReply(min(size, limit)); hasExpiringFields(c) {
		return appendDumpedFields(b, c, d, limit)
	}
	if !c.Type().IsCollection() {
		return rdb.AppendString(b, c.Text())
	}
	col := c.Collection(c.Type())
	if dumped := typeOf(c.Type()).dumped; dumped != nil {
		return dumped(b, col, limit)
	}
	b = rdb.AppendLength(b, col.Len())
	for e := range col.Range(0, col.Len(), false) {
		if b = typeOf(c.Type()).appendDumped(b, e); len(b) > limit {
			break
		}
	}
	return b
}

func (t *valueType) appendDumped(b []byte, e collection.Element) []byte {
	if t.named {
		b = rdb.AppendString(b, e.Name)
	}
	if t.valued {
		b = rdb.AppendString(b, e.Value)
	}
	if t.scored {
		b = rdb.AppendScore(b, e.Score)
	}
	return b
}

// restoreDeadline checks the arguments of RESTORE. text is the error, or "".
func restoreDeadline(c *op.Call) (deadline int64, text string) {
	replace, relative, hinted := false, true, false
	for args := c.Args[4:]; len(args) > 0; args = args[1:] {
		switch frequency := equalFold(args[0], "freq"); {
		case equalFold(args[0], "replace"):
			replace = true
		case equalFold(args[0], "absttl"):
			relative = false
		case (frequency || equalFold(args[0], "idletime")) && len(args) > 1 && !hinted:
			args, hinted = args[1:], true
			switch n, ok := resp.ParseInt64(args[0]); {
			case !ok:
				return 0, resp.ErrTextNotInteger
			case frequency && uint64(n) > 255:
				return 0, "ERR Invalid FREQ value, must be >= 0 and <= 255"
			case n < 0:
				return 0, "ERR Invalid IDLETIME value, must be >= 0"
			}
		default:
			return 0, resp.ErrTextSyntax
		}
	}
	ttl, isNumber := resp.ParseInt64(c.Args[2])
	deadline, inRange := absolute(ttl, c.Now, relative && ttl != 0, false)
	switch {
	case c.Exists && !replace:
		text = "BUSYKEY Target key name already exists."
	case !isNumber:
		text = resp.ErrTextNotInteger
	case ttl < 0 || !inRange:
		text = "ERR Invalid TTL value, must be >= 0"
	}
	return deadline, text
}

// elementMemory is about the size of a collection.Element.
const elementMemory = 80

// maxRestored is more elements than one edit can store, because the version of each has over 16 bytes.
const maxRestored = collection.MaxEdit / 16

func runRestore(c *op.Call) {
	deadline, text := restoreDeadline(c)
	if text != "" {
		replyError(c, text)
		return
	}
	var elements []collection.Element // edits cannot be undone, so the whole payload is checked first
	switch t, err := rdb.Decode(c.Args[3], c.MaxValue, func(e rdb.Element) {
		if len(elements) == cap(elements) {
			c.Reserve(2 * elementMemory * len(elements))
		}
		if c.Reserve(len(e.Text) + len(e.Value)); len(elements) <= maxRestored {
			elements = append(elements, collection.Element{Name: e.Text, Value: e.Value, Score: e.Score, Deadline: e.Deadline})
		}
	}); {
	case err != nil:
		replyError(c, cmp.Or(dumpErrors[err], "ERR kvstore cannot hold "+err.Error()))
		return
	case len(elements) > maxRestored:
		replyError(c, "ERR "+collection.ErrTooLarge.Error())
		return
	case deadline != 0 && deadline <= c.Now:
		if c.Exists {
			deleteKey(c)
		}
	case t == rdb.String:
		c.Put(elements[0].Name, deadline)
		c.Notify(op.EventGeneric, "restore")
	default:
		if restoreCollection(c, t, elements); deadline != 0 {
			c.Expire(deadline)
		}
		c.Notify(op.EventGeneric, "restore")
	}
	c.Out = append(c.Out, "+OK\r\n"...)
}

// restoreCollection replaces the key by the elements of a payload.
func restoreCollection(c *op.Call, dump rdb.Type, elements []collection.Element) {
	kind := findType(func(t valueType) bool { return t.dump == dump })
	t, col := typeOf(kind), c.Replace(kind)
	if t.restore != nil {
		t.restore(col, elements)
		return
	}
	if t.load != nil {
		_ = t.load(col, slices.Values(elements)) // package rdb has checked them
		return
	}
	if t.named {
		t.putAll(col, collection.InStoredOrder(elements))
		return
	}
	for i, e := range elements {
		elements[i] = collection.Element{Value: e.Name}
	}
	t.putAll(col, slices.Values(elements))
}
