package vclock

// DecodeOutline decodes the first bytes of an encoded object of some length into o, and reports whether that
// is one string. The sibling then has the beginning of its value, and Omitted counts the rest.
func (o *Object) DecodeOutline(first []byte, length int) bool {
	if o.Reset(); o.decodeOutline(first) != nil || o.Siblings[0].Kind != String {
		o.Reset()
		return false
	}
	o.Omitted = length - len(first)
	return true
}

func (o *Object) decodeOutline(b []byte) (err error) {
	if len(b) > 0 && b[0]&formMask == formStrict {
		if o.Strict, b, err = cutStrict(b); err != nil {
			return err
		}
	}
	switch {
	case len(b) > 0 && b[0]&formMask == formPlain:
		return o.decodePlain(b)
	case len(b) == 0 || b[0] != formFull && b[0] != formDotted:
		return corrupt("no string")
	}
	if b, err = o.Context.decode(b[1:], b[0] == formDotted); err != nil {
		return err
	}
	if len(b) < 2 || b[0] != 1 {
		return corrupt("not one sibling")
	}
	var s Sibling
	if b, err = s.decodeHead(b[1], b[2:]); err == nil {
		_, s.Value, err = decodeUvarint(b)
	}
	o.Siblings = append(o.Siblings, s)
	return err
}
