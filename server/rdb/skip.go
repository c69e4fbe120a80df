package rdb

// skip reads past a value whose elements the package does not decode.
func (d *decoder) skip(encoding Type) {
	switch t, _ := encoding.plain(); t {
	case Array:
		d.skipArray()
		d.refuse(ErrArray)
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

// refuse stands for the elements of a value that kvstore cannot hold.
func (d *decoder) refuse(why error) {
	d.refusal = why
	d.emit(String, Element{Refusal: why})
}

// skipModuleItems reads what follows the ID of a module.
func (d *decoder) skipModuleItems() {
	for d.err == nil {
		switch d.length() {
		case moduleEnd:
			return
		case moduleSigned, moduleUnsigned:
			d.length()
		case moduleFloat:
			d.take(4)
		case moduleDouble:
			d.take(8)
		case moduleText:
			d.text()
		default:
			d.require(false)
		}
	}
}
