// Package textfile reads the files that people save with an editor: settings, users, passwords, keys and certificates.
//
// Editors of Windows begin such a file with a byte order mark, and may save it in UTF-16. The mark is no part of the
// text. It also stands at the beginning of later lines, if several files were joined into one.
package textfile

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"os"
	"slices"
	"unicode/utf16"
)

const mark = "\ufeff"

// Decode returns the content of a file in UTF-8, without marks. Content without a mark stays as it is.
func Decode(content []byte) []byte {
	switch hasPrefix := func(prefix string) bool { return bytes.HasPrefix(content, []byte(prefix)) }; {
	case hasPrefix("\xff\xfe\x00\x00"):
		content = fromUTF32(content, binary.LittleEndian)
	case hasPrefix("\x00\x00\xfe\xff"):
		content = fromUTF32(content, binary.BigEndian)
	case hasPrefix("\xff\xfe"):
		content = fromUTF16(content, binary.LittleEndian)
	case hasPrefix("\xfe\xff"):
		content = fromUTF16(content, binary.BigEndian)
	}
	return bytes.ReplaceAll(bytes.TrimPrefix(content, []byte(mark)), []byte("\n"+mark), []byte("\n"))
}

func fromUTF16(content []byte, order binary.ByteOrder) []byte {
	var units []uint16
	for unit := range slices.Chunk(content[:len(content)&^1], 2) {
		units = append(units, order.Uint16(unit))
	}
	return []byte(string(utf16.Decode(units)))
}

func fromUTF32(content []byte, order binary.ByteOrder) []byte {
	var runes []rune
	for unit := range slices.Chunk(content[:len(content)&^3], 4) {
		runes = append(runes, rune(order.Uint32(unit)))
	}
	return []byte(string(runes))
}

// Read is os.ReadFile with Decode.
func Read(name string) ([]byte, error) {
	content, err := os.ReadFile(name)
	return Decode(content), err
}

// ReadKeyPair is tls.LoadX509KeyPair with Decode.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
