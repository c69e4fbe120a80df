package command

import (
	"bytes"
	"fmt"

	"github.com/zeebo/xxh3"

	"kvstore/cluster/op"
)

// compareCommands returns the commands that compare a value. With the conditions of SET they release and
// extend locks without scripts.
func compareCommands() []*Command {
	f := newStrings("O(N) in the length of the value")
	return []*Command{
		oneKey(KeyRW|KeyDelete, &Command{
			Name: "delex", Arity: -2, Flags: Write | Fast, Since: "8.4.0", Complexity: "O(1)",
			Summary: "Deletes a key, or with a condition only if its value or `DIGEST` is, or is not, the given one. From Redis 8.4.",
			Args:    []Arg{keyArg("key"), oneOf("condition", comparisonArgs()...).optional()},
			Op:      &op.Op{Name: "delex", Write: true, Run: runDelEx},
			Variant: &Variant{
				When: func(args [][]byte) bool { return len(args) == 4 && parseOption(args[2])&optsNewer != 0 },
				Op:   &op.Op{Name: "delex-if", Write: true, Run: runDelEx},
			},
		}),
		f.op("delifeq key value", "9.0.0", fastWrite, keyReduced, runDelIfEq, "Deletes a key if it has the given value. From Valkey 9."),
		f.op("digest key", "8.4.0", fastRead, keyRead, runDigest, "Returns the XXH3 hash of a value, for `IFDEQ` and `IFDNE`. From Redis 8.4."),
	}
}

// newStrings is the family of the later commands on strings.
func newStrings(complexity string) elementFamily {
	return elementFamily{kind: op.String, group: GroupString, category: CatString, complexity: complexity}
}

func comparisonArgs() (args []Arg) {
	for _, c := range [...][2]string{{"ifeq-value", "IFEQ"}, {"ifne-value", "IFNE"}, {"ifdeq-digest", "IFDEQ"}, {"ifdne-digest", "IFDNE"}} {
		args = append(args, stringArg(c[0]).after(c[1]).since("8.4.0"))
	}
	return args
}

func runDelEx(c *op.Call) {
	switch compares := len(c.Args) > 2; {
	case compares && len(c.Args) != 4:
		replyError(c, "ERR wrong number of arguments for 'delex' command")
	case !c.Exists:
		replyInt(c, 0)
	case !compares:
		deleteIf(c, true)
	case c.Type() != op.String:
		replyError(c, "ERR Key should be of string type if conditions are specified")
	case parseOption(c.Args[2])&optsCompare == 0:
		replyError(c, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	default:
		if holds, ok := compare(c, parseOption(c.Args[2]), c.Args[3]); ok {
			deleteIf(c, holds)
		}
	}
}

func runDelIfEq(c elementCall) {
	if value, ok := c.text(); ok {
		deleteIf(c.Call, c.Exists && bytes.Equal(value, c.Args[2]))
	}
}

func deleteIf(c *op.Call, yes bool) {
	if replyBool(c, yes); yes {
		deleteKey(c)
	}
}

// compare reports whether the key meets the one of optsCompare that is given. A missing key differs from
// everything. If ok is false, the reply has an error.
func compare(c *op.Call, given options, operand []byte) (holds, ok bool) {
	equal := false
	switch {
	case !c.Exists:
	case refusesType(c):
		return false, false
	case given&(optIfEq|optIfNe) != 0:
		equal = textOf(c).size == len(operand) && bytes.Equal(c.Text(), operand)
	case len(operand) != digestDigits:
		replyError(c, "ERR must be exactly 16 hexadecimal characters")
		return false, false
	default:
		equal = equalFold(operand, digestOf(c.Text()))
	}
	return equal == (given&(optIfEq|optIfDigestEq) != 0), true
}

const digestDigits = 16

func digestOf(value []byte) string { return fmt.Sprintf("%0*x", digestDigits, xxh3.Hash(value)) }

func runDigest(c elementCall) {
	if value, ok := c.text(); ok && c.Exists {
		c.bulk([]byte(digestOf(value)))
	} else if ok {
		c.null()
	}
}
