package rdb

import "testing"

// The tests of package compat move values of all encodings from and to a real redis-server.

var malformed = map[string]error{
	"\x00\x05abc":                              ErrFormat,   // a short string
	"\x00\x01ab":                               ErrFormat,   // a byte too many
	"\x01\x00":                                 ErrFormat,   // an empty list
	"\x02\x80\xff\xff\xff\xff\x01a":            ErrFormat,   // missing members
	"\x05\x01\x01a123456\xff\x7f":              ErrFormat,   // a score that is not a number
	"\x0b\x08\x00\x00\x00\x00\xff\xff\xff\xff": ErrFormat,   // integers without a width
	"\x10\x09header\x01\x01\xff":               ErrFormat,   // a field without a value
	"\x0f":                                     ErrFormat,   // a stream
	"\x00\xc3\x02\x03\x20\x00":                 ErrFormat,   // a reference before the start
	"\x00\xc3\x01\x80\x7f\x00\x00\x00a":        ErrTooLarge, // 2 GB when decompressed
}

func TestMalformedValues(t *testing.T) {
	for value, want := range malformed {
		payload := Seal([]byte(value))
		if _, err := Decode(payload, 1000, func(Element) {}); err != want {
			t.Errorf("%q: %v, want %v", value, err, want)
		}
		if _, err := Decode(payload[:len(payload)-1], 1000, nil); err != ErrChecksum {
			t.Errorf("%q without its last byte: %v", value, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	const limit = 1000
	for value := range malformed {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		n := 0
		if _, err := Decode(Seal([]byte(value)), limit, func(Element) { n++ }); n > len(value)+limit || err == nil && n == 0 {
			t.Errorf("%d elements, %v", n, err)
		}
	})
}
