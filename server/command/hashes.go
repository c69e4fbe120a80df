package command

import (
	"errors"
	"math"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// hashCommands returns Redis's hash family.
func hashCommands() []*Command {
	f := familyOf(op.Hash)
	return append(fieldDeadlineCommands(),
		f.op("hgetdel key FIELDS numfields field ...", "8.0.0", fastWrite, keyTaken, runHGetDel, "Removes fields, and returns the value of each, or nil. From Redis 8."),
		f.naming(2, 2, f.op("hset key (field value) ...", "2.0.0", fastGrows, keyUpdated, setFields("hset"), "Sets fields, and returns how many are new.").repeating()),
		f.naming(2, 2, f.op("hmset key (field value) ...", "2.0.0", fastGrows, keyUpdated, setFields("hmset"), "Sets fields.").replacedBy("4.0.0", "HSET").repeating()),
		f.op("hsetnx key field value", "2.0.0", fastGrows, keyInserted, lookUpOne(setNewField), "Sets a field unless it exists."),
		f.naming(2, 1, f.op("hdel key field ...", "2.0.0", fastWrite, keyReduced, removeNames("hdel"), "Removes fields, and returns how many existed.")),
		f.op("hincrby key field increment", "2.0.0", fastGrows, keyUpdated|KeyAccess, runHIncrBy, "Adds an integer to a field. Concurrent increments all count."),
		f.op("hincrbyfloat key field amount", "2.6.0", fastGrows, keyUpdated|KeyAccess, runHIncrByFloat, "Adds a number to a field."),
		f.op("hget key field", "2.0.0", fastRead, keyRead, lookUpOne(replyField), "Returns the value of a field, or nil."),
		f.op("hmget key field ...", "2.0.0", fastRead, keyRead, lookUpEach(replyField), "Returns the value of each field, or nil."),
		f.op("hexists key field", "2.0.0", fastRead, KeyRO, lookUpOne(replyHasName), "Returns 1 if a field exists."),
		f.op("hstrlen key field", "3.2.0", fastRead, KeyRO, lookUpOne(replyFieldLength), "Returns the bytes in the value of a field."),
		f.op("hlen key", "2.0.0", fastRead, KeyRO, runLength, "Counts the fields."),
		f.op("hgetall key", "2.0.0", ReadOnly, keyRead, runHGetAll, "Returns each field with its value.").costing(costOfAll).unordered(),
		f.op("hkeys key", "2.0.0", ReadOnly, keyRead, listFields(asName), "Returns the name of each field.").costing(costOfAll).unordered(),
		f.op("hvals key", "2.0.0", ReadOnly, keyRead, listFields(asValue), "Returns the value of each field.").costing(costOfAll).unordered(),
		f.op("hrandfield key [count [WITHVALUES]]", "6.2.0", ReadOnly, keyRead, pickRandom("withvalues"), "Picks fields at random. A negative count, down to -1048576, allows repetitions.").random(),
		f.op("hscan key cursor [MATCH pattern] [COUNT count] [NOVALUES]", "2.8.0", ReadOnly, keyRead, runElementScan, "Returns some fields and the next cursor, which is valid on every node.").random(),
	)
}

func setFields(name string) func(elementCall) {
	return func(c elementCall) {
		c.arity(len(c.Args)%2 == 0, name)
		col := c.open()
		if col == nil {
			return
		}
		before := col.Len()
		for i := 2; i < len(c.Args); i += 2 {
			col.Put(c.Args[i], c.Args[i+1])
		}
		if c.notify("hset"); name == "hset" {
			c.number(col.Len() - before)
		} else {
			c.ok()
		}
	}
}

func setNewField(c elementCall, col *collection.Copy, name []byte) {
	_, exists := col.Get(name)
	replyBool(c.Call, !exists && col.Put(name, c.Args[3]))
	c.notify("hset")
}

func runHGetDel(c elementCall) {
	col, names := c.open(), c.fieldList()
	if c.failed() {
		return
	}
	c.array(len(names))
	for _, name := range names {
		replyField(c, col, name)
		col.Remove(name)
	}
	c.notify("hdel")
}

// fieldOrZero returns the value from which an increment starts.
func fieldOrZero(col *collection.Copy, name []byte) []byte {
	if value, ok := col.Get(name); ok {
		return value
	}
	return []byte("0")
}

func runHIncrBy(c elementCall) {
	delta := int64(c.integer(c.Args[3]))
	if col := c.open(); col != nil {
		value, ok := resp.ParseInt64(fieldOrZero(col, c.Args[2]))
		if c.require(ok, "ERR hash value is not an integer") && c.require(!overflows(value, delta), resp.ErrTextOverflow) {
			col.Add(c.Args[2], delta)
			c.notify("hincrby")
			replyInt(c.Call, value+delta)
		}
	}
}

func runHIncrByFloat(c elementCall) {
	if _, err := resp.AddFloat(c.Buf[:0], []byte("0"), c.Args[3]); err != nil {
		c.require(!math.IsInf(c.float(c.Args[3], textNotFloat), 0), "ERR value is NaN or Infinity")
	}
	if col := c.open(); col != nil {
		value := fieldOrZero(col, c.Args[2])
		sum, err := resp.AddFloat(c.Buf[:0], value, c.Args[3])
		if errors.Is(err, resp.ErrNotFinite) {
			replyError(c.Call, "ERR "+err.Error())
		} else if c.require(err == nil, "ERR hash value is not a float") {
			if delta, ok := wholeStep(value, sum); ok {
				col.Add(c.Args[2], delta)
			} else {
				col.AddUpTo(c.Args[2], sum)
			}
			c.notify("hincrbyfloat")
			c.bulk(sum)
		}
	}
}

func replyField(c elementCall, col *collection.Copy, name []byte) {
	if value, ok := col.Get(name); ok {
		c.bulk(value)
	} else {
		c.null()
	}
}

func replyFieldLength(c elementCall, col *collection.Copy, name []byte) {
	value, _ := col.Get(name)
	c.number(len(value))
}

func runHGetAll(c elementCall) {
	if col := c.open(); col != nil {
		c.Out = resp.AppendMapHeader(c.Out, c.Proto, col.Len())
		c.Emit(0, col.Len(), false, asField)
	}
}

func listFields(as format) func(elementCall) {
	return func(c elementCall) {
		if col := c.open(); col != nil {
			c.array(col.Len())
			c.Emit(0, col.Len(), false, as)
		}
	}
}
