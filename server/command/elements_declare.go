package command

import (
	"cmp"
	"slices"
	"strings"

	"kvstore/cluster/op"
)

// elementFamily declares the commands of one type.
type elementFamily struct {
	kind     op.Type
	group    Group
	category Categories

	complexity string // "" for that of collections
}

func familyOf(kind op.Type) elementFamily {
	return elementFamily{kind: kind, group: typeOf(kind).group, category: typeOf(kind).category}
}

// The usual flags, and uses of keys.
const (
	fastRead  = ReadOnly | Fast
	fastWrite = Write | Fast
	grows     = Write | DenyOOM
	fastGrows = grows | Fast

	keyRead     = KeyRO | KeyAccess
	keyInserted = KeyRW | KeyInsert
	keyUpdated  = KeyRW | KeyUpdate
	keyReduced  = KeyRW | KeyDelete
	keyTaken    = keyReduced | KeyAccess
	keyReplaced = KeyOW | KeyUpdate
)

// declare returns a command with the name, arguments and arity of a synopsis; see parseSynopsis.
func (f elementFamily) declare(synopsis, since string, flags Flags, summary string) *Command {
	words := strings.Fields(spaceBrackets.Replace(synopsis))
	c := &Command{Name: words[0], Since: since, Flags: flags, Summary: summary, Group: f.group, Categories: f.category}
	c.Args, _ = parseSynopsis(words[1:])
	if c.Arity = 1 + requiredArgs(c.Args); strings.ContainsAny(synopsis, "[.") {
		c.Arity = -c.Arity
	}
	if c.Complexity = cmp.Or(f.complexity, "O(log N) for each element that it reads or changes"); strings.HasSuffix(synopsis, "len key") || strings.HasSuffix(synopsis, "card key") {
		c.Complexity = "O(1)"
	}
	return c
}

// op returns a command on one key.
func (f elementFamily) op(synopsis, since string, flags Flags, use KeyUse, run func(elementCall), summary string) *Command {
	c := oneKey(use, f.declare(synopsis, since, flags, summary))
	c.Op, c.elements = f.operation(c.Name, c.Writes(), run), true
	return c
}

func (f elementFamily) operation(name string, write bool, run func(elementCall)) *op.Op {
	return &op.Op{Name: name, Write: write, Elements: f.kind.IsCollection(), Run: func(c *op.Call) { run(elementCall{c, f.kind}) }}
}

// variant returns an operation for those calls of a command for which when holds.
func (f elementFamily) variant(name string, write bool, run func(elementCall), when func(args [][]byte) bool) *Variant {
	return &Variant{When: when, Op: f.operation(name, write, run)}
}

// atomic returns a command on several keys.
func (f elementFamily) atomic(synopsis, since string, flags Flags, keys []KeySpec, run func(*keysCall), summary string) *Command {
	c := f.declare(synopsis, since, flags, summary)
	c.KeySpecs = keys
	for _, k := range keys {
		if k.Counted || k.Find != nil {
			c.Flags |= MovableKeys
		} else if c.FirstKey, c.LastKey, c.Step = keys[0].First, k.First+k.Last, 1; k.Last < 0 {
			c.LastKey = -1
		}
	}
	for i, spec := 0, 0; i < len(c.Args); i++ {
		if c.Args[i].Type == ArgKey {
			c.Args[i].KeySpec, spec = spec, len(keys)-1
		}
	}
	c.Atomic = func(ctx *Ctx) {
		k := &keysCall{elementCall{&op.Call{Args: ctx.Args, Proto: ctx.Session.Proto}, f.kind}, ctx, c, ctx.Tx.program == c && !c.Writes()}
		run(k)
		ctx.Out = append(ctx.Out, k.Out...)
	}
	return c
}

func keyAt(at int, use KeyUse) KeySpec    { return KeySpec{First: at, Step: 1, Use: use} }
func keysFrom(at int, use KeyUse) KeySpec { return KeySpec{First: at, Last: -1, Step: 1, Use: use} }
func countedKeys(at int, use KeyUse) KeySpec {
	return KeySpec{First: at, Counted: true, Step: 1, Use: use}
}

func (c *Command) replacedBy(since, other string) *Command {
	c.Deprecated, c.ReplacedBy = since, "`"+other+"`"
	return c
}

// Complexities beside the usual one. TestCostsAreAsDocumented holds each command to its own.
const (
	costOfAll     = "O(N) in the number of elements"
	costOfSorting = "O(N log N) in the number of elements"
	costOfSearch  = "O(N) in the items up to the last match"
	costOfValue   = "O(N) in the length of the value"
)

func (c *Command) costing(complexity string) *Command { c.Complexity = complexity; return c }

func (c *Command) unordered() *Command { c.Tips = []string{"nondeterministic_output_order"}; return c }
func (c *Command) random() *Command    { c.Tips = []string{"nondeterministic_output"}; return c }

// parseSynopsis parses arguments up to a closing bracket. [a b] is optional, (a b) is a group, and
// "..." repeats what stands before it. Keywords are in upper case, and A|B is a choice of them.
// Between brackets, a | that stands alone separates choices of several words.
func parseSynopsis(words []string) (args []Arg, rest []string) {
	for len(words) > 0 {
		word := words[0]
		switch words = words[1:]; word {
		case "]", ")":
			return args, words
		case "|":
			other, rest := parseSynopsis(words)
			return []Arg{choiceArg(groupArg(args), groupArg(other))}, rest
		case "...":
			last := &args[len(args)-1]
			if last.Flags |= Multiple; last.Token != "" {
				last.Flags |= MultipleToken
			}
		case "[", "(":
			var inner []Arg
			inner, words = parseSynopsis(words)
			if args = append(args, groupArg(inner)); word == "[" {
				args[len(args)-1].Flags |= Optional
			}
		default:
			args = append(args, wordArg(word))
		}
	}
	return args, nil
}

func groupArg(inner []Arg) Arg {
	switch {
	case len(inner) == 1:
		return inner[0]
	case inner[0].Type == ArgPureToken && groupArg(inner[1:]).Token == "":
		return groupArg(inner[1:]).after(inner[0].Token)
	}
	return block(inner[0].Name+"-"+inner[1].Name, inner...)
}

// choiceArg returns the choice between an argument and another one, or those of a further choice.
func choiceArg(first, other Arg) Arg {
	choices := []Arg{first, other}
	if other.Type == ArgOneOf && other.Token == "" {
		choices = slices.Concat(choices[:1], other.Args)
	}
	return oneOf(strings.ToLower(cmp.Or(first.Token, first.Name))+"-or-other", choices...)
}

func wordArg(word string) Arg {
	switch name := strings.ToLower(word); {
	case strings.Contains(word, "|"):
		choices, _ := parseSynopsis(strings.Split(word, "|"))
		return oneOf(strings.ReplaceAll(name, "|", "-"), choices...)
	case name != word:
		return tokenArg(name, word)
	}
	switch word {
	case "key", "source", "destination":
		return keyArg(word)
	case "bit", "count", "cursor", "end", "index", "increment", "len", "limit", "maxcount", "maxsize", "milliseconds", "seconds", "numfields", "numids", "numkeys", "offset", "rank", "start", "stop":
		return integerArg(word)
	case "score", "weight", "amount", "longitude", "latitude", "radius", "width", "height":
		return doubleArg(word)
	case "unix-time-seconds", "unix-time-milliseconds":
		return timeArg(word)
	case "pattern":
		return patternArg(word)
	}
	return stringArg(word)
}

// requiredArgs returns the least number of words for some arguments. A choice begins with its shortest.
func requiredArgs(args []Arg) (n int) {
	for _, a := range args {
		if a.Flags&Optional != 0 {
			continue
		}
		if a.Token != "" && a.Type != ArgPureToken {
			n++
		}
		switch a.Type {
		case ArgBlock:
			n += requiredArgs(a.Args)
		case ArgOneOf:
			n += requiredArgs(a.Args[:1])
		default:
			n++
		}
	}
	return n
}

// spaceBrackets makes the brackets of a synopsis words of their own.
var spaceBrackets = strings.NewReplacer("[", "[ ", "]", " ]", "(", "( ", ")", " )")

// repeating declares an assignment; see op.Op.Idempotent.
func (c *Command) repeating() *Command {
	c.Op.Idempotent = op.Always
	return c
}
