package command

import (
	"math"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// fieldDeadlineCommands returns the commands for the deadlines of the fields of a hash.
func fieldDeadlineCommands() []*Command {
	const (
		fields = " FIELDS numfields field ..."
		when   = " [NX|XX|GT|LT]" + fields
		until  = "EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds"
	)
	f := familyOf(op.Hash)
	get := f.op("hgetex key ["+until+" | PERSIST]"+fields, "8.0.0", fastWrite, keyUpdated|KeyAccess, runHGetEx,
		"Returns the value of each field, or nil, and sets or removes its TTL. From Redis 8.")
	get.KeyNote = "RW and UPDATE because it changes the TTL"
	return []*Command{
		f.op("hexpire key seconds"+when, "7.4.0", fastWrite, keyUpdated, expireFields("hexpire", optEX), "Lets fields expire after some seconds. From Redis 7.4, like its relatives."),
		f.op("hpexpire key milliseconds"+when, "7.4.0", fastWrite, keyUpdated, expireFields("hpexpire", optPX), "Lets fields expire after some milliseconds."),
		f.op("hexpireat key unix-time-seconds"+when, "7.4.0", fastWrite, keyUpdated, expireFields("hexpireat", optEXAT), "Lets fields expire at a Unix time in seconds."),
		f.op("hpexpireat key unix-time-milliseconds"+when, "7.4.0", fastWrite, keyUpdated, expireFields("hpexpireat", optPXAT), "Lets fields expire at a Unix time in milliseconds."),
		f.op("hpersist key"+fields, "7.4.0", fastWrite, keyUpdated, runHPersist, "Removes the TTLs of fields."),
		f.op("httl key"+fields, "7.4.0", fastRead, keyRead, replyFieldDeadlines(optEX), "Returns the seconds that each field has left.").random(),
		f.op("hpttl key"+fields, "7.4.0", fastRead, keyRead, replyFieldDeadlines(optPX), "Returns the milliseconds that each field has left.").random(),
		f.op("hexpiretime key"+fields, "7.4.0", fastRead, keyRead, replyFieldDeadlines(optEXAT), "Returns the expiry time of each field as a Unix time in seconds."),
		f.op("hpexpiretime key"+fields, "7.4.0", fastRead, keyRead, replyFieldDeadlines(optPXAT), "Returns the expiry time of each field as a Unix time in milliseconds."),
		f.op("hsetex key [FNX|FXX] ["+until+" | KEEPTTL] FIELDS numfields (field value) ...", "8.0.0", fastGrows, keyUpdated, runHSetEx,
			"Sets fields and their TTL, with `FNX` only if none exists, and with `FXX` only if all do. From Redis 8."),
		get,
	}
}

// The replies of the commands about one field.
const (
	fieldMissing    = -2
	fieldPersistent = -1
	fieldUnchanged  = 0
	fieldChanged    = 1
	fieldRemovedNow = 2
)

const (
	textFieldsCut   = "ERR FIELDS requires at least numfields and one field argument"
	textFieldsTwice = "ERR FIELDS keyword specified multiple times"
	textFieldsCount = "ERR The `numfields` parameter must match the number of arguments"
)

// fieldList parses the end of a call from its third word on: FIELDS, a number and so many names.
func (c elementCall) fieldList() (names [][]byte) {
	c.require(equalFold(c.Args[2], "fields"), "ERR Mandatory argument FIELDS is missing or not at the right position")
	n := c.atLeast(1, c.Args[3], "ERR Number of fields must be a positive integer")
	c.require(n == len(c.Args)-4, textFieldsCount)
	return c.Args[4:]
}

// cutFields takes a number and so many fields of some words each from args, which must not be empty.
func (c elementCall) cutFields(args [][]byte, width int, badNumber, tooFew string) (fields, rest [][]byte) {
	n := c.atLeast(1, args[0], badNumber)
	if c.require(n <= math.MaxInt32, badNumber); c.failed() || !c.require(n*width < len(args), tooFew) {
		return nil, nil
	}
	return args[1 : 1+n*width], args[1+n*width:]
}

func (c elementCall) unknownArgument(word []byte) {
	c.require(false, printable(append([]byte("ERR unknown argument: "), echo(word)...)))
}

// fieldDeadline parses a time in the unit of one of optsExpiry, and returns Unix milliseconds above 0.
func (c elementCall) fieldDeadline(arg []byte, unit options, command string) int64 {
	t := int64(c.integer(arg))
	c.require(t >= 0, "ERR invalid expire time, must be >= 0")
	at, ok := absolute(t, c.Now, unit&(optEX|optPX) != 0, unit&(optEX|optEXAT) != 0)
	if !ok || at > vclock.MaxFieldDeadline {
		c.require(false, "ERR invalid expire time in '"+command+"' command")
	}
	return max(at, 1)
}

// expireField gives a field that exists a deadline, or removes the field if that has passed.
func (c elementCall) expireField(col *collection.Copy, name []byte, deadline int64) (outcome int) {
	if deadline <= c.Now {
		col.Remove(name)
		return fieldRemovedNow
	}
	col.SetDeadline(name, deadline)
	return fieldChanged
}

// notifyExpiry names the event of expireField.
func (c elementCall) notifyExpiry(deadline int64) {
	if deadline <= c.Now {
		c.notify("hdel")
	} else {
		c.notify("hexpire")
	}
}

// parseFieldExpiry parses what follows the time of HEXPIRE. As in Redis 8, conditions may follow the fields.
func (c elementCall) parseFieldExpiry() (when expireConditions, names [][]byte) {
	for args := c.Args[3:]; len(args) > 0 && !c.failed(); {
		word := args[0]
		args = args[1:]
		if i := keywordIndex(word, "nx", "xx", "gt", "lt"); i >= 0 {
			c.require(when == 0 || when == 1<<i, "ERR Multiple condition flags specified")
			when = 1 << i
		} else if !equalFold(word, "fields") {
			c.require(names == nil, textFieldsCount)
			c.unknownArgument(word)
		} else if c.require(names == nil, textFieldsTwice) && c.require(len(args) > 1, textFieldsCut) {
			names, args = c.cutFields(args, 1, "ERR Parameter `numFields` should be greater than 0", textFieldsCount)
		}
	}
	c.require(names != nil, "ERR missing FIELDS argument")
	return when, names
}

// expireFields returns HEXPIRE or one of its three relatives.
func expireFields(command string, unit options) func(elementCall) {
	return func(c elementCall) {
		col := c.open()
		at := c.fieldDeadline(c.Args[2], unit, command)
		when, names := c.parseFieldExpiry()
		if c.failed() {
			return
		}
		c.array(len(names))
		for _, name := range names {
			switch deadline, exists := col.Deadline(name); {
			case !exists:
				c.number(fieldMissing)
			case !when.allow(deadline, at):
				c.number(fieldUnchanged)
			default:
				c.number(c.expireField(col, name, at))
			}
		}
		c.notifyExpiry(at)
	}
}

// eachDeadline replies about each field of a fieldList, and calls reply for those that have a deadline.
func (c elementCall) eachDeadline(reply func(col *collection.Copy, name []byte, deadline int64)) (ok bool) {
	col, names := c.open(), c.fieldList()
	if c.failed() {
		return false
	}
	c.array(len(names))
	for _, name := range names {
		switch deadline, exists := col.Deadline(name); {
		case !exists:
			c.number(fieldMissing)
		case deadline == 0:
			c.number(fieldPersistent)
		default:
			reply(col, name, deadline)
		}
	}
	return true
}

func runHPersist(c elementCall) {
	if c.eachDeadline(func(col *collection.Copy, name []byte, _ int64) {
		col.SetDeadline(name, 0)
		c.number(fieldChanged)
	}) {
		c.notify("hpersist")
	}
}

// replyFieldDeadlines returns HTTL or one of its three relatives. Seconds are rounded up.
func replyFieldDeadlines(unit options) func(elementCall) {
	return func(c elementCall) {
		c.eachDeadline(func(_ *collection.Copy, _ []byte, t int64) {
			if unit&(optEX|optPX) != 0 {
				t -= c.Now
			}
			if unit&(optEX|optEXAT) != 0 {
				t = (t + 999) / 1000
			}
			replyInt(c.Call, t)
		})
	}
}

// fieldOptions are the arguments of HGETEX or HSETEX.
type fieldOptions struct {
	given    options // optNX and optXX stand for FNX and FXX
	deadline int64   // 0 without one of optsExpiry
	fields   [][]byte
}

// parse parses the arguments of HSETEX, or else of HGETEX.
func (o *fieldOptions) parse(c elementCall, sets bool) {
	command, width, allowed, last := "hgetex", 1, optsExpiry|optPersist, "PERSIST"
	if sets {
		command, width, allowed, last = "hsetex", 2, optsExpiry|optKeepTTL, "KEEPTTL"
	}
	for args := c.Args[2:]; len(args) > 0 && !c.failed(); {
		word := args[0]
		args = args[1:]
		switch opt, condition := parseOption(word)&allowed, keywordIndex(word, "fnx", "fxx"); {
		case equalFold(word, "fields"):
			if c.require(o.fields == nil, textFieldsTwice) && c.require(len(args) > 1, textFieldsCut) {
				o.fields, args = c.cutFields(args, width, "ERR invalid number of fields", "ERR wrong number of arguments")
			}
		case sets && condition >= 0:
			c.require(o.given&optsCondition == 0, "ERR Only one of FXX or FNX arguments can be specified")
			o.given |= optNX << condition
		case opt == 0:
			c.unknownArgument(word)
		case o.given&optsDeadline != 0:
			c.require(false, "ERR Only one of EX, PX, EXAT, PXAT or "+last+" arguments can be specified")
		default:
			if o.given |= opt; opt&optsExpiry != 0 && c.require(len(args) > 0, "ERR missing expire time") {
				o.deadline, args = c.fieldDeadline(args[0], opt, command), args[1:]
			}
		}
	}
	c.require(o.fields != nil, "ERR missing FIELDS argument")
}

func runHGetEx(c elementCall) {
	var o fieldOptions
	col := c.open()
	if o.parse(c, false); c.failed() {
		return
	}
	c.array(len(o.fields))
	for _, name := range o.fields {
		if replyField(c, col, name); c.replyTooLong() {
			return
		}
		if o.deadline != 0 && o.deadline <= c.Now { // a field that is named twice is gone the second time
			col.Remove(name)
		}
	}
	for _, name := range o.fields {
		switch deadline, exists := col.Deadline(name); {
		case exists && o.deadline != 0:
			col.SetDeadline(name, o.deadline)
		case deadline != 0 && o.given&optPersist != 0:
			col.SetDeadline(name, 0)
		}
	}
	if o.deadline == 0 {
		c.notify("hpersist")
	} else {
		c.notifyExpiry(o.deadline)
	}
}

func runHSetEx(c elementCall) {
	var o fieldOptions
	o.parse(c, true)
	col := c.open()
	if col == nil {
		return
	}
	for i := 0; i < len(o.fields) && o.given&optsCondition != 0; i += 2 {
		if _, exists := col.Deadline(o.fields[i]); exists == (o.given&optNX != 0) {
			c.number(0)
			return
		}
	}
	for i := 0; i < len(o.fields); i += 2 {
		switch name := o.fields[i]; {
		case o.given&optKeepTTL != 0:
			col.Alter(name, o.fields[i+1])
		case vclock.Expired(o.deadline, c.Now):
			col.Put(name, nil) // an edit even if the field is new, because Redis has events then
			col.Remove(name)
		default:
			col.PutUntil(name, o.fields[i+1], o.deadline)
		}
	}
	if c.Notify(op.EventHash, "hset"); o.deadline != 0 {
		c.notifyExpiry(o.deadline)
	}
	c.number(1)
}
