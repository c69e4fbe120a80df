package rdb

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
)

// The tests of package compat move values of all encodings from and to a real redis-server.

var malformed = map[string]error{
	"\x00\x05abc":                   ErrFormat, // a short string
	"\x00\x01ab":                    ErrFormat, // a byte too many
	"\x01\x00":                      ErrFormat, // an empty list
	"\x02\x80\xff\xff\xff\xff\x01a": ErrFormat, // missing members
	"\x05\x01\x01a123456\xff\x7f":   ErrFormat, // a score that is not a number
	"\x0b\x08\x00\x00\x00\x00\xff\xff\xff\xff":                 ErrFormat, // integers without a width
	"\x10\x09\x09\x00\x00\x00\x01\x00\x01\x01\xff":             ErrFormat, // a field without a value
	"\x14\x09\x0a\x00\x00\x00\x01\x00\x01\x01\xff":             ErrFormat, // a wrong size of a listpack
	"\x14\x09\x09\x00\x00\x00\x02\x00\x01\x01\xff":             ErrFormat, // a wrong count
	"\x14\x09\x09\x00\x00\x00\x01\x00\x01\x02\xff":             ErrFormat, // a wrong size of an entry
	"\x14\x0a\x0a\x00\x00\x00\x01\x00\x01\x00\x81\xff":         ErrFormat, // zeros before the size of an entry
	"\x12\x01\x03\x09\x09\x00\x00\x00\x01\x00\x01\x01\xff":     ErrFormat, // an unknown kind of node
	"\x02\x02\x01a\x01a":                                       ErrFormat, // a member twice
	"\x04\x02\x01a\x01b\x01a\x01c":                             ErrFormat, // a field twice
	"\x0b\x0c\x02\x00\x00\x00\x02\x00\x00\x00\x07\x00\x07\x00": ErrFormat, // an integer twice
	"\x0f":                              ErrFormat, // a stream that is cut
	"\x07\x01\x02\x05\x00":              ErrModule,
	"\x1c\x01\x00\x00\x03\x01q":         ErrArray,
	"\x18abcdefg\xff\x01\x01\x01a\x01b": ErrFormat, // a negative deadline
	"\x16\x01\x01a\x01b12345678":        ErrFormat, // a number of Valkey in a payload of Redis
	"\x0a\x0d\x0d\x00\x00\x00\x0a\x00\x00\x00\x02\x00\x00\xf2\xff": ErrFormat,   // a wrong count of a ziplist
	"\x00\xc3\x02\x03\x20\x00":                                     ErrFormat,   // a reference before the start
	"\x00\xc3\x01\x80\x7f\x00\x00\x00a":                            ErrTooLarge, // 2 GB when decompressed
}

func TestMalformedValues(t *testing.T) {
	for value, want := range malformed {
		payload := Seal([]byte(value))
		if _, err := Decode(payload, 1000, func(Element) {}); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", value, err, want)
		}
		if _, err := Decode(payload[:len(payload)-1], 1000, nil); err != ErrChecksum {
			t.Errorf("%q without its last byte: %v", value, err)
		}
	}
}

func TestEntriesAtTheBoundsOfTheirSizes(t *testing.T) {
	for _, c := range []struct {
		size int
		back string
	}{
		{127, "\x7f"}, {128, "\x01\x80"}, {1<<14 - 2, "\x7f\xfe"}, {1 << 14, "\x01\x80\x80"},
		{1<<14 - 1, "\x00\xff\xff"}, {1<<21 - 1, "\x00\xff\xff\xff"}, // Redis 7
		{1<<14 - 1, "\x7f\xff"}, {1<<21 - 1, "\x7f\xff\xff"}, // Redis 8.8 and Valkey 9.1
	} {
		for _, count := range []string{"\x03\x00", "\xff\xff"} {
			want := []string{strings.Repeat("q", c.size-5), "hello", "c"}
			body := count + "\xf0" + string(binary.LittleEndian.AppendUint32(nil, uint32(c.size-5))) + want[0] + c.back + "\x85hello\x06\x81c\x02\xff"
			pack := append(binary.LittleEndian.AppendUint32(nil, uint32(4+len(body))), body...)
			var got []string
			_, err := Decode(Seal(AppendString([]byte("\x12\x01\x02"), pack)), 0, func(e Element) { got = append(got, string(e.Text)) })
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("an entry of %d bytes that ends with %q: %.10q, %v", c.size, c.back, got, err)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	const limit = 1000
	for value := range malformed {
		f.Add(value)
	}
	for _, value := range inlineHashes {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		n := 0
		MaxElements(Seal([]byte(value)))
		if _, err := Decode(Seal([]byte(value)), limit, func(Element) { n++ }); n > len(value)+limit || err == nil && n == 0 {
			t.Errorf("%d elements, %v", n, err)
		}
	})
}
