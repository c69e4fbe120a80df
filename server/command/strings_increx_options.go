package command

import (
	"cmp"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// incrExOptions are the options of INCREX. Each may be given once.
type incrExOptions struct {
	boundedStep
	lowerAt, upperAt int     // the arguments with the bounds, whose kind a later option may decide; 0 for none
	timing           options // one of optionsOfGetEx, or 0
	expiry           []byte  // its operand
	deadline         int64
	keepsDeadline    bool // ENX
}

// parseAll returns false after it has replied with an error.
func (o *incrExOptions) parseAll(c *op.Call) bool {
	refusal := ""
	for i := 2; i < len(c.Args) && refusal == ""; i++ {
		if !o.takeFlag(c.Args[i]) {
			i++
			refusal = o.takeOperand(c, i)
		}
	}
	if refusal = cmp.Or(refusal, o.complete(c.Args), o.findDeadline(c.Now)); refusal != "" {
		replyError(c, refusal)
	}
	return refusal == ""
}

// takeFlag takes an option without an operand, if the earlier ones allow it.
func (o *incrExOptions) takeFlag(word []byte) bool {
	switch {
	case equalFold(word, "saturate") && !o.saturates:
		o.saturates = true
	case equalFold(word, "enx") && !o.keepsDeadline && o.timing != optPersist:
		o.keepsDeadline = true
	case equalFold(word, "persist") && !o.keepsDeadline && o.timing == 0:
		o.timing = optPersist
	default:
		return false
	}
	return true
}

// takeOperand takes the argument at an index, and the option before it.
func (o *incrExOptions) takeOperand(c *op.Call, at int) (refusal string) {
	switch word := c.Args[at-1]; {
	case at == len(c.Args):
		return resp.ErrTextSyntax
	case equalFold(word, "lbound") && o.lowerAt == 0:
		o.lowerAt = at
	case equalFold(word, "ubound") && o.upperAt == 0:
		o.upperAt = at
	case (equalFold(word, "byint") || equalFold(word, "byfloat")) && o.by == nil:
		o.isFloat = equalFold(word, "byfloat")
		return o.takeIncrement(c.Args[at])
	case parseOption(word)&optsExpiry != 0 && o.timing == 0:
		o.timing, o.expiry = parseOption(word), c.Args[at]
	default:
		return resp.ErrTextSyntax
	}
	return ""
}

func (o *incrExOptions) takeIncrement(text []byte) (refusal string) {
	switch o.by = o.parse(text); {
	case o.by == nil:
		return o.textOfBad("Increment")
	case o.by.IsInf():
		return "ERR BYFLOAT increment cannot be Infinity"
	}
	return ""
}

func (o *incrExOptions) findDeadline(now int64) (refusal string) {
	if o.timing&optsExpiry == 0 {
		return ""
	}
	_, ok := resp.ParseInt64(o.expiry)
	if !ok {
		return resp.ErrTextNotInteger
	}
	if o.deadline, ok = (&setOptions{given: o.timing, expiry: o.expiry}).deadline(now); !ok {
		return "ERR invalid expire time in 'increx' command"
	}
	return ""
}

// complete fills in the defaults, and checks what depends on several options.
func (o *incrExOptions) complete(args [][]byte) (refusal string) {
	if o.by == nil {
		o.by = longDouble(1)
	}
	o.least, o.most = o.limits()
	if o.lowerAt != 0 {
		o.least = o.parse(args[o.lowerAt])
	}
	if o.upperAt != 0 {
		o.most = o.parse(args[o.upperAt])
	}
	switch {
	case o.least == nil:
		return o.textOfBad("LBOUND")
	case o.most == nil:
		return o.textOfBad("UBOUND")
	case o.least.Cmp(o.most) > 0:
		return "ERR LBOUND can't be greater than UBOUND"
	case o.keepsDeadline && o.timing == 0:
		return "ERR ENX flag requires an expiration"
	}
	return ""
}
