package rdb

// skip reads past a value whose elements the package does not decode.
func (d *decoder) skip(encoding Type) {
	switch t, _ := encoding.plain(); t {
	case Stream:
		d.skipStream(encoding)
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

// The sizes of an entry's ID and of a time in a stream.
const idSize, timeSize = 16, 8

func (d *decoder) skipIDs() {
	for range d.count {
		d.take(idSize)
	}
}

func (d *decoder) skipStream(encoding Type) {
	for range d.count { // the first ID and the listpack of each node
		d.text()
		d.text()
	}
	d.skipLengths(3) // the length and the last ID
	if encoding >= stream2 {
		d.skipLengths(5) // the first ID, the last deleted ID, and the number of additions
	}
	for range d.count {
		d.skipGroup(encoding)
	}
	if encoding < stream4 {
		return
	}
	d.skipLengths(2) // the limits for idempotent producers
	for range d.count {
		d.text()
		for range d.count {
			d.text()
			d.skipLengths(2)
		}
	}
	d.skipLengths(2) // their statistics
}

func (d *decoder) skipGroup(encoding Type) {
	d.text()
	d.skipLengths(2) // the last ID
	if encoding >= stream2 {
		d.length() // the entries read
	}
	for range d.count { // pending entries
		d.take(idSize + timeSize)
		d.length()
	}
	for range d.count { // consumers
		d.text()
		d.take(timeSize)
		if encoding >= stream3 {
			d.take(timeSize)
		}
		d.skipIDs()
	}
	if encoding >= stream5 {
		d.skipIDs() // released by XNACK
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
