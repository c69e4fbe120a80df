package rdb

// skip reads past a value whose elements the package does not decode.
func (d *decoder) skip(encoding Type) {
	switch t, _ := encoding.plain(); t {
	case Array:
		d.skipArray()
	case Module:
		d.skipModule()
	default:
		d.require(false)
	}
}

func (d *decoder) skipLengths(n int) {
	for range n {
		d.length()
	}
}

func (d *decoder) skipArray() {
	const longText, integer, float, shortText = 0, 1, 2, 3
	n := d.length()
	if hasCursor := d.length(); hasCursor != 0 {
		d.length()
	}
	for ; n > 0 && d.err == nil; n-- {
		d.length() // the index
		switch d.length() {
		case longText, shortText:
			d.text()
		case integer, float:
			d.take(8)
		default:
			d.require(false)
		}
	}
}

// skipModule reads the ID of a module, and items that each begin with their kind.
func (d *decoder) skipModule() {
	const end, signed, unsigned, float, double, text = 0, 1, 2, 3, 4, 5
	for d.length(); d.err == nil; {
		switch d.length() {
		case end:
			return
		case signed, unsigned:
			d.length()
		case float:
			d.take(4)
		case double:
			d.take(8)
		case text:
			d.text()
		default:
			d.require(false)
		}
	}
}
