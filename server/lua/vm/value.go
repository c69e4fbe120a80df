package vm

import (
	"fmt"
	"unsafe"
)

// Kind is the type of a value.
type Kind uint8

// The types of Lua. Values from KindString on refer to memory.
const (
	KindNil Kind = iota
	KindBool
	KindNumber
	KindUserdata
	KindString
	KindTable
	KindFunction
	KindThread
)

var kindNames = [...]string{"nil", "boolean", "number", "userdata", "string", "table", "function", "thread"}

func (k Kind) String() string { return kindNames[k] }

// Value is a Lua value. The zero Value is nil. It is a tagged union, because an interface would
// allocate for each number and string. Only this file converts ptr, and it checks the kind first.
type Value struct {
	ptr  unsafe.Pointer
	num  float64 // a number, 1 for true, or the length of a string
	hash uint32  // of a string; 0 if not computed yet
	kind Kind
}

// Null returns the only value of type userdata, which stands for JSON's null.
func Null() Value { return Value{kind: KindUserdata} }

// Bool returns true or false.
func Bool(b bool) Value {
	if b {
		return Value{kind: KindBool, num: 1}
	}
	return Value{kind: KindBool}
}

// Number returns a number.
func Number(f float64) Value { return Value{kind: KindNumber, num: f} }

// Int returns a number.
func Int(n int) Value { return Number(float64(n)) }

// String returns a string that is constant or already accounted for; see State.Copy.
func String(s string) Value {
	return Value{kind: KindString, ptr: unsafe.Pointer(unsafe.StringData(s)), num: float64(len(s))}
}

// Borrow returns a string that shares b. b must not change while the value is in use.
func Borrow(b []byte) Value {
	return Value{kind: KindString, ptr: unsafe.Pointer(unsafe.SliceData(b)), num: float64(len(b))}
}

// Value returns the table as a value.
func (t *Table) Value() Value { return Value{kind: KindTable, ptr: unsafe.Pointer(t)} }

// Value returns the function as a value.
func (f *Function) Value() Value { return Value{kind: KindFunction, ptr: unsafe.Pointer(f)} }

// Value returns the thread as a value.
func (s *State) Value() Value { return Value{kind: KindThread, ptr: unsafe.Pointer(s)} }

// Kind returns the type of v.
func (v Value) Kind() Kind { return v.kind }

// IsNil reports whether v is nil.
func (v Value) IsNil() bool { return v.kind == KindNil }

// Truth reports whether v is neither nil nor false.
func (v Value) Truth() bool { return v.kind > KindBool || v.num != 0 }

// Num returns the number that v must be.
func (v Value) Num() float64 { return v.num }

// Str returns the string, or "" if v is of another type.
func (v Value) Str() string {
	if v.kind != KindString {
		return ""
	}
	return unsafe.String((*byte)(v.ptr), int(v.num))
}

// Table returns the table, or nil if v is of another type.
func (v Value) Table() *Table { return (*Table)(v.pointer(KindTable)) }

// Function returns the function, or nil if v is of another type.
func (v Value) Function() *Function { return (*Function)(v.pointer(KindFunction)) }

// Thread returns the thread, or nil if v is of another type.
func (v Value) Thread() *State { return (*State)(v.pointer(KindThread)) }

func (v Value) pointer(k Kind) unsafe.Pointer {
	if v.kind != k {
		return nil
	}
	return v.ptr
}

// address identifies the memory that v refers to.
func (v Value) address() uintptr { return uintptr(v.ptr) }

// IsText reports whether v is a string or a number, which Lua converts to one where needed.
func (v Value) IsText() bool { return v.kind == KindString || v.kind == KindNumber }

// String returns what tostring returns for a value without a metatable.
func (v Value) String() string {
	switch v.kind {
	case KindString:
		return v.Str()
	case KindNumber:
		var room [numberLength]byte
		return string(AppendNumber(room[:0], v.num, Precision))
	case KindNil:
		return "nil"
	case KindBool:
		return fmt.Sprint(v.Truth())
	case KindUserdata:
		return "userdata: (nil)"
	}
	return fmt.Sprintf("%s: %#x", v.kind, v.address())
}

// RawEqual compares two values without their metatables.
func (s *State) RawEqual(a, b Value) bool {
	if a.kind != b.kind || a.num != b.num {
		return false
	}
	if a.ptr == b.ptr || a.kind != KindString {
		return a.ptr == b.ptr
	}
	s.SpendBytes(int(a.num))
	return a.Str() == b.Str()
}
