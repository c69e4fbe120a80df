package vclock

import (
	"math/big"
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// A counter has the sum of its whole increments in Delta, and that of the others in Value, as the text of a Decimal.
// Such an increment is the difference between the result that its command has computed, and the exact value before it.
// So one writer gets the digits of Redis, and the increments of several add up.

// hasFraction reports whether the sibling is a counter with other increments than whole ones.
func (s *Sibling) hasFraction() bool { return s.Kind == Counter && len(s.Value) > 0 }

// HasFractions reports whether a counter has other increments than whole ones.
func (o *Object) HasFractions() bool {
	return slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.hasFraction() })
}

// sum returns a counter as an event at a time sees it.
func (s *Sibling) sum(seen hlc.Timestamp) Sum { return Sum{s.Dot, s.Delta, seen, string(s.Value)} }

// addFractions returns the sum of two values of counters.
func addFractions(a, b []byte) []byte {
	switch {
	case len(a) == 0:
		return b
	case len(b) == 0:
		return a
	}
	x, _ := parsePlain(string(a))
	y, _ := parsePlain(string(b))
	return x.Plus(y).Append(nil)
}

// CountedExactly is Counted with the fractions.
func (o *Object) CountedExactly() (base *Sibling, sum Decimal) {
	r := o.read()
	return r.base, o.countExactly(&r)
}

func (o *Object) countExactly(r *reading) (total Decimal) {
	amount := func(whole int64, rest string) Decimal {
		d, _ := parsePlain(rest)
		return d.Plus(Decimal{digits: big.NewInt(whole)})
	}
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Kind == Counter && !r.hasLapsed(s) {
			spent := o.spentOf(s, r)
			total = total.Plus(amount(s.Delta, string(s.Value))).Minus(amount(spent.Delta, spent.Fraction))
		}
	}
	return total
}

// Number returns the exact sum of a string with siblings and its counters. ok is false if the string is no Decimal.
func (o *Object) Number() (n Decimal, ok bool) {
	base, sum := o.CountedExactly()
	if base == nil || base.Kind != String {
		return sum, true
	}
	n, ok = ParseDecimal(base.Value)
	return n.Plus(sum), ok
}

// StepTo returns the Value of an increment after which a string is a number. o is nil if there is no such string. The
// result is nil if the rules or the string allow no such increment.
func (r Rules) StepTo(o *Object, number []byte) []byte {
	to, ok := ParseDecimal(number)
	var from Decimal
	if ok && o != nil {
		from, ok = o.Number()
	}
	if !ok || !r.Fractions {
		return nil
	}
	return to.Minus(from).Append(nil)
}
