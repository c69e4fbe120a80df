package command

import (
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/types/document"
	"kvstore/cluster/vclock"
	"kvstore/server/rdb"
)

const typeJSON = vclock.TypeJSON

// documentKey is the key of the only element.
var documentKey = []byte{byte(typeJSON)}

func putDocument(col *collection.Copy, e collection.Element) { col.Write(documentKey, e.Value) }

// documentOf returns the element of a document. Its value is nil if the key does not exist.
func documentOf(col *collection.Copy) (only collection.Keyed) {
	for e := range col.ByKey(0, 1, false) {
		only = e
	}
	return only
}

func appendDumpedDocument(b []byte, col *collection.Copy, _ int) []byte {
	return rdb.AppendModule(b, rdb.JSON, documentOf(col).Value)
}

func documentVersions(col *collection.Copy) [][]byte {
	e := documentOf(col)
	versions := [][]byte{e.Value}
	for _, s := range slices.Backward(e.Older) {
		versions = append(versions, s.Value)
	}
	return versions
}

func jsonCommands() []*Command {
	f := familyOf(typeJSON)
	f.complexity = costOfValue
	declare := func(synopsis string, flags Flags, use KeyUse, run func(*jsonCall), summary string) *Command {
		c := f.op(synopsis, modulesSince, flags, use, nil, summary)
		c.Name = "json." + c.Name
		c.Op = jsonOp(c.Name, c.Writes(), run)
		return c
	}
	read := func(synopsis string, run func(*jsonCall), summary string) *Command {
		return declare(synopsis, ReadOnly, keyRead, run, summary)
	}
	// The reply of each write tells something about the document, and a filter can ask for any part of it.
	write := func(synopsis string, flags Flags, run func(*jsonCall), summary string) *Command {
		return declare(synopsis, flags, keyUpdated|KeyAccess, run, summary)
	}
	power := write("numpowby key path exponent", grows, calculating(document.Power), "Raises numbers to a power.")
	return append(jsonCommandsOnKeys(f), jsonDebugCommand(f),
		write("set key path value [NX|XX] [FORMAT JSON|STRING] [FPHA FP16|BF16|FP32|FP64]", grows, runJSONSet, "Sets a document, replaces values in it, or adds a member. The key keeps its TTL. `FPHA` has no effect."),
		write("merge key path value [FORMAT JSON|STRING]", grows, runJSONMerge, "Applies a patch of RFC 7396 to each match: objects merge, and `null` in an object removes a member. Without a match it is `JSON.SET`."),
		write("del key [path]", Write, runJSONDel, "Removes values, and returns their number. The key goes with the root, or with the last member or item of the root."),
		write("forget key [path]", Write, runJSONDel, "Is `JSON.DEL`."),
		write("clear key [path]", Write, runJSONClear, "Empties arrays and objects, and sets numbers to 0."),
		write("toggle key path", grows, runJSONToggle, "Inverts booleans."),
		write("numincrby key path amount", grows, calculating(document.Add), "Adds to numbers."),
		write("nummultby key path amount", grows, calculating(document.Multiply), "Multiplies numbers."),
		power,
		write("strappend key [path] value", grows, runJSONStrAppend, "Appends to strings."),
		write("arrappend key path value ...", grows, runJSONArrAppend, "Appends to arrays."),
		write("arrinsert key path index value ...", grows, runJSONArrInsert, "Inserts into arrays before an index."),
		withFormat(write("arrpop key [FORMAT STRINGS|EXPAND1|EXPAND] [path [index]]", Write, runJSONArrPop, "Removes and returns an item of arrays, by default the last.")),
		write("arrtrim key path start stop", Write, runJSONArrTrim, "Keeps only a range of arrays."),
		withFormat(read("get key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT STRING|EXPAND1|EXPAND] [path ...]", runJSONGet,
			"Returns a document, or values in it, as JSON. With `FORMAT EXPAND` it uses the types of RESP3, and with `EXPAND1` only for numbers, booleans and null.")),
		read("type key [path]", runJSONType, "Returns the types of values."),
		read("strlen key [path]", measuring(document.String), "Returns the lengths of strings in bytes."),
		read("arrlen key [path]", measuring(document.Array), "Returns the lengths of arrays."),
		read("objlen key [path]", measuring(document.Object), "Returns the numbers of the members of objects."),
		read("objkeys key [path]", runJSONObjKeys, "Returns the names in objects."),
		read("arrindex key path value [start [stop]]", runJSONArrIndex, "Finds a value in arrays."),
		read("resp key [path]", runJSONResp, "Returns values as nested replies."),
	)
}

func jsonDebugCommand(f elementFamily) *Command {
	memory := f.op("memory key [path]", modulesSince, ReadOnly, keyRead, nil, "Returns the sizes of values as compact text.")
	memory.FirstKey, memory.LastKey, memory.Arity, memory.Op = 2, 2, -3, jsonOp("json.debug|memory", false, runJSONMemory)
	help := helpSubcommand("JSON.DEBUG", modulesSince, "MEMORY <key> [<path>]", "    "+memory.Summary)
	help.Categories = f.category
	return &Command{Name: "json.debug", Arity: -2, Since: modulesSince, Group: f.group, Complexity: "Depends on subcommand.",
		Summary: "A container for the commands that describe a document.", Sub: []*Command{memory, help}}
}

// jsonOp returns an operation on a document. Its name is its keyspace event.
func jsonOp(name string, write bool, run func(*jsonCall)) *op.Op {
	return &op.Op{Name: name, Write: write, Elements: true, Run: func(c *op.Call) { runOnDocument(c, name, run) }}
}
