package rdb

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// The value of a module is an ID, and items that each begin with their kind. The ID has nine letters of 6 bits,
// and a version of 10 bits.
const (
	moduleLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	versionBits   = 10
)

// The kinds of items.
const (
	moduleEnd = iota
	moduleSigned
	moduleUnsigned
	moduleFloat
	moduleDouble
	moduleText
)

// moduleEncoding is a version of a module's type.
type moduleEncoding struct {
	plain   Type // its lower byte is Module
	name    string
	version uint64
	// decode reads the items up to their end.
	decode func(*decoder)
}

// moduleEncodings are those that the package reads. It writes the first one of each type.
var moduleEncodings = []moduleEncoding{
	{JSON, "ReJSON-RL", 3, oneText(documentFromText)}, // Redis up to 8.6, and Valkey
	{JSON, "ReJSON-RL", 4, oneText(documentFromCBOR)}, // Redis 8.8
	{Filter, "MBbloom--", 4, (*decoder).filter},
}

func (m moduleEncoding) id() (id uint64) {
	for _, letter := range m.name {
		id = id<<6 | uint64(strings.IndexRune(moduleLetters, letter))
	}
	return id<<versionBits | m.version
}

// moduleOf returns the encoding with an ID. An unknown one has the type Module.
func moduleOf(id uint64) moduleEncoding {
	if i := slices.IndexFunc(moduleEncodings, func(m moduleEncoding) bool { return m.id() == id }); i >= 0 {
		return moduleEncodings[i]
	}
	var name []byte
	for shift := 64 - 6; shift >= versionBits; shift -= 6 {
		name = append(name, moduleLetters[id>>shift%64])
	}
	return moduleEncoding{plain: Module, name: string(name), version: id % (1 << versionBits)}
}

// peekType returns the plain type of the value that follows, in an encoding.
func (r *reader) peekType(encoding Type) (_ Type, known bool) {
	const idSize = 1 + 8
	if encoding != Module {
		return encoding.plain()
	}
	if len(r.rest) < idSize && r.file != nil && r.err == nil {
		r.refill(idSize)
	}
	return moduleOf((&reader{rest: r.rest}).length()).plain, true
}

func (d *decoder) module() {
	m := moduleOf(d.length())
	if m.decode == nil {
		d.skipModuleItems()
		d.refuse(fmt.Errorf("%w (%s, version %d)", ErrModule, m.name, m.version))
		return
	}
	m.decode(d)
}

// item reads the kind of an item, whose value the caller reads next.
func (d *decoder) item(kind uint64) *decoder {
	d.require(d.length() == kind)
	return d
}

// oneText returns moduleEncoding.decode for a value of one string, which becomes the only Element.
func oneText(convert func(stored []byte) Element) func(*decoder) {
	return func(d *decoder) {
		stored := d.item(moduleText).text()
		if d.item(moduleEnd).err != nil || d.sizeOnly {
			return
		}
		if e := convert(stored); e.Refusal == nil {
			d.emit(String, e)
		} else {
			d.refuse(e.Refusal)
		}
	}
}

func appendModuleID(b []byte, t Type) []byte {
	m := moduleEncodings[slices.IndexFunc(moduleEncodings, func(m moduleEncoding) bool { return m.plain == t })]
	return binary.BigEndian.AppendUint64(append(b, length64), m.id())
}

// AppendModule appends a value of a module's type that is one string.
func AppendModule(b []byte, t Type, text []byte) []byte {
	return append(AppendString(append(appendModuleID(b, t), moduleText), text), moduleEnd)
}
