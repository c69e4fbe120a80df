package command

import (
	"math"
	"slices"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// options is a set of the options of SET and GETEX.
type options uint16

const (
	optNX options = 1 << iota
	optXX
	optGet
	optKeepTTL
	optPersist
	optEX   // seconds from now
	optPX   // milliseconds from now
	optEXAT // Unix time in seconds
	optPXAT // Unix time in milliseconds
	optIfEq // the key has a given value
	optIfNe
	optIfDigestEq
	optIfDigestNe
)

const (
	// optsExpiry are the options with a number.
	optsExpiry = optEX | optPX | optEXAT | optPXAT
	// optsDeadline are the options that affect the deadline. They exclude each other.
	optsDeadline = optsExpiry | optKeepTTL | optPersist

	// optsCompare are the conditions with an operand. A call with one of optsNewer has an operation of its own.
	optsNewer   = optIfNe | optIfDigestEq | optIfDigestNe
	optsCompare = optIfEq | optsNewer
	// optsCondition are the conditions. They exclude each other.
	optsCondition = optNX | optXX | optsCompare

	optionsOfSet   = optsCondition | optGet | optKeepTTL | optsExpiry
	optionsOfGetEx = optPersist | optsExpiry
)

// setOptions holds the parsed options.
type setOptions struct {
	given   options
	expiry  []byte // the number after EX, PX, EXAT or PXAT
	operand []byte // of one of optsCompare
}

func (o *setOptions) has(opt options) bool { return o.given&opt != 0 }

// parse parses the options. It returns false for an option outside allowed, and for options that
// exclude each other. An option may be repeated; the last number counts.
func (o *setOptions) parse(args [][]byte, allowed options) bool {
	for i := 0; i < len(args); i++ {
		opt := parseOption(args[i]) & allowed
		if opt == 0 || o.given&conflicts(opt) != 0 {
			return false
		}
		o.given |= opt
		if opt&(optsExpiry|optsCompare) != 0 {
			if i++; i == len(args) {
				return false
			}
			if opt&optsCompare != 0 {
				o.operand = args[i]
			} else {
				o.expiry = args[i]
			}
		}
	}
	return true
}

func parseOption(word []byte) options {
	switch len(word) {
	case 2:
		return parseShortOption(word[0]|0x20, word[1]|0x20)
	case 3:
		if equalFold(word, "get") {
			return optGet
		}
	case 4:
		if equalFold(word, "exat") {
			return optEXAT
		}
		if equalFold(word, "pxat") {
			return optPXAT
		}
		if equalFold(word, "ifeq") {
			return optIfEq
		}
		if equalFold(word, "ifne") {
			return optIfNe
		}
	case 5:
		if equalFold(word, "ifdeq") {
			return optIfDigestEq
		}
		if equalFold(word, "ifdne") {
			return optIfDigestNe
		}
	case 7:
		if equalFold(word, "keepttl") {
			return optKeepTTL
		}
		if equalFold(word, "persist") {
			return optPersist
		}
	}
	return 0
}

// parseShortOption parses the options of two letters, given in lower case. Setting bit 0x20 turns
// no other character into one of these letters.
func parseShortOption(first, second byte) options {
	if second != 'x' {
		return 0
	}
	switch first {
	case 'e':
		return optEX
	case 'p':
		return optPX
	case 'n':
		return optNX
	case 'x':
		return optXX
	}
	return 0
}

// conflicts returns the options that exclude opt.
func conflicts(opt options) options {
	switch {
	case opt&optsCondition != 0:
		return optsCondition &^ opt
	case opt&optsDeadline != 0:
		return optsDeadline &^ opt
	}
	return 0
}

// deadline returns the requested deadline in Unix milliseconds, or 0 if there is none. It may be in
// the past. ok is false if the number is invalid or not positive, or if the deadline exceeds 64
// bits.
func (o *setOptions) deadline(now int64) (at int64, ok bool) {
	if !o.has(optsExpiry) {
		return 0, true
	}
	at, ok = resp.ParseInt64(o.expiry)
	if !ok || at <= 0 {
		return 0, false
	}
	return absolute(at, now, o.has(optEX|optPX), o.has(optEX|optEXAT))
}

// absolute converts a time argument to Unix milliseconds. ok is false if the result exceeds 64
// bits.
func absolute(t, now int64, relative, seconds bool) (at int64, ok bool) {
	if seconds {
		if t > math.MaxInt64/1000 || t < math.MinInt64/1000 {
			return 0, false
		}
		t *= 1000
	}
	if relative {
		if t > math.MaxInt64-now {
			return 0, false
		}
		t += now
	}
	return t, true
}

func replyBadExpire(c *op.Call, command string) {
	replyError(c, "ERR invalid expire time in '"+command+"' command")
}

// replyBadDeadline replies with the error for an invalid expiration time.
func replyBadDeadline(c *op.Call, number []byte, command string) {
	if _, ok := resp.ParseInt64(number); !ok {
		replyError(c, resp.ErrTextNotInteger)
		return
	}
	replyBadExpire(c, command)
}

func runSet(c *op.Call) {
	if len(c.Args) == 3 {
		setValue(c, c.Args[2], 0)
		c.Out = redcon.AppendOK(c.Out)
		return
	}
	var o setOptions
	if !o.parse(c.Args[3:], optionsOfSet) {
		replyError(c, resp.ErrTextSyntax)
		return
	}
	deadline, ok := o.deadline(c.Now)
	if !ok {
		replyBadDeadline(c, o.expiry, "set")
		return
	}
	if o.has(optGet) && refusesType(c) {
		return
	}
	set := !(o.has(optNX) && c.Exists || o.has(optXX) && !c.Exists)
	if o.has(optsCompare) {
		if set, ok = compare(c, o.given, o.operand); !ok {
			return
		}
	}
	switch {
	case o.has(optGet):
		replyValue(c)
	case set:
		c.Out = redcon.AppendOK(c.Out)
	default:
		c.Out = resp.AppendNull(c.Out, c.Proto)
	}
	switch {
	case set && o.has(optKeepTTL):
		c.Alter(c.Args[2])
		c.Notify(op.EventString, "set")
	case set:
		setValue(c, c.Args[2], deadline)
	}
}

// setValue replaces the key by a string with a new deadline, 0 for none.
func setValue(c *op.Call, value []byte, deadline int64) {
	c.Put(value, deadline)
	c.Notify(op.EventString, "set")
	if deadline != 0 {
		c.Notify(op.EventGeneric, "expire")
	}
}

func setRepeats(args [][]byte) bool { return !setDepends(args) }

// setDepends reports whether the effect of a SET depends on the old value. It may take the number
// after an option for another option, but such a command is a syntax error anyway.
func setDepends(args [][]byte) bool {
	for _, word := range args[min(3, len(args)):] {
		if parseOption(word)&(optsCondition|optGet|optKeepTTL) != 0 {
			return true
		}
	}
	return false
}

// setDeclines is the Declines of SET.
func setDeclines(args [][]byte) bool {
	var o setOptions
	return len(args) > 3 && o.parse(args[3:], optionsOfSet) && o.given&(optsCondition|optGet) == optNX
}

// setReturns reports whether a SET returns the old value.
func setReturns(args [][]byte) bool {
	return setHas(args, optGet)
}

// setIsNewer reports whether a SET has one of optsNewer. It parses only calls with a word that may be one.
func setIsNewer(args [][]byte) bool {
	for _, word := range args[3:] {
		if len(word) > 0 && word[0]|0x20 == 'i' {
			return setHas(args, optsNewer)
		}
	}
	return false
}

// setKeyUse returns how a SET uses its key. It always overwrites the old value, and some options read it.
func setKeyUse(args [][]byte) KeyUse {
	if slices.ContainsFunc(args[3:], func(word []byte) bool { return parseOption(word)&(optGet|optsCompare) != 0 }) {
		return KeyRW | KeyAccess | KeyUpdate
	}
	return KeyOW | KeyUpdate
}

// setHas reports whether a valid SET has an option.
func setHas(args [][]byte, opt options) bool {
	var o setOptions
	return len(args) > 3 && o.parse(args[3:], optionsOfSet) && o.has(opt)
}

func always([][]byte) bool { return true }

func runSetNX(c *op.Call) {
	replyBool(c, !c.Exists)
	if !c.Exists {
		setValue(c, c.Args[2], 0)
	}
}

func runSetEx(c *op.Call)  { setFor(c, optEX, "setex") }
func runPSetEx(c *op.Call) { setFor(c, optPX, "psetex") }

// setFor implements SETEX and PSETEX, whose time to live precedes the value.
func setFor(c *op.Call, unit options, command string) {
	o := setOptions{given: unit, expiry: c.Args[2]}
	deadline, ok := o.deadline(c.Now)
	if !ok {
		replyBadDeadline(c, o.expiry, command)
		return
	}
	setValue(c, c.Args[3], deadline)
	c.Out = redcon.AppendOK(c.Out)
}

func runGetSet(c *op.Call) {
	replyValue(c)
	setValue(c, c.Args[2], 0)
}

// runMSetPart sets one of several keys. Its arguments are the key and the value.
func runMSetPart(c *op.Call) {
	setValue(c, c.Args[1], 0)
	c.Out = redcon.AppendOK(c.Out)
}
