package command

import (
	"bytes"

	"kvstore/cluster/op"
)

// delexCommand returns DELEX. With SET IFEQ it releases and extends locks without scripts.
func delexCommand() *Command {
	return oneKey(KeyRW|KeyDelete, &Command{
		Name: "delex", Arity: -2, Flags: Write | Fast, Since: "8.4.0", Complexity: "O(1)",
		Summary: "Deletes a key, or with `IFEQ` only if it has the given value. From Redis 8.4.",
		Args:    []Arg{keyArg("key"), stringArg("ifeq-value").after("IFEQ").optional()},
		Op:      &op.Op{Name: "delex", Write: true, Run: runDelEx},
	})
}

func runDelEx(c *op.Call) {
	switch compares := len(c.Args) > 2; {
	case compares && len(c.Args) != 4:
		replyError(c, "ERR wrong number of arguments for 'delex' command")
	case !c.Exists:
		replyInt(c, 0)
	case compares && c.Type() != op.String:
		replyError(c, "ERR Key should be of string type if conditions are specified")
	case compares && parseOption(c.Args[2]) != optIfEq:
		replyError(c, "ERR Invalid condition. Use IFEQ")
	case compares && !holdsValue(c, c.Args[3]):
		replyInt(c, 0)
	default:
		deleteKey(c)
		replyInt(c, 1)
	}
}

func holdsValue(c *op.Call, value []byte) bool {
	return c.Exists && bytes.Equal(c.Value, value)
}
