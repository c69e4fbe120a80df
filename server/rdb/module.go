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

	moduleEnd, moduleText = 0, 5
)

// moduleEncoding is a version of a module's type whose value is one string.
type moduleEncoding struct {
	plain   Type // its lower byte is Module
	name    string
	version uint64
	// decode returns the only Element.
	decode func(stored []byte) Element
}

// moduleEncodings are those that the package reads. It writes the first one of each type.
var moduleEncodings = []moduleEncoding{
	{JSON, "ReJSON-RL", 3, documentFromText}, // Redis up to 8.6, and Valkey
	{JSON, "ReJSON-RL", 4, documentFromCBOR}, // Redis 8.8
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
	d.require(d.length() == moduleText)
	stored := d.text()
	if !d.require(d.length() == moduleEnd) || d.sizeOnly {
		return
	}
	if e := m.decode(stored); e.Refusal == nil {
		d.emit(String, e)
	} else {
		d.refuse(e.Refusal)
	}
}

// AppendModule appends a value of a module's type.
func AppendModule(b []byte, t Type, text []byte) []byte {
	m := moduleEncodings[slices.IndexFunc(moduleEncodings, func(m moduleEncoding) bool { return m.plain == t })]
	b = binary.BigEndian.AppendUint64(append(b, length64), m.id())
	return append(AppendString(append(b, moduleText), text), moduleEnd)
}
