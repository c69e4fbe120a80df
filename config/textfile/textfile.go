// Package textfile reads the files that people save with an editor: settings, users, passwords, keys and certificates.
//
// Editors of Windows begin such a file with a byte order mark, and may save it in UTF-16. The mark is no part of the
// text. It also stands at the beginning of later lines, if several files were joined into one.
package textfile

import (
	"bytes"
	"crypto/tls"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const mark = "\ufeff"

// Decode returns the content of a file in UTF-8, without marks. Content without a mark stays as it is.
func Decode(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // bad UTF-16 becomes U+FFFD, and is no error
	return bytes.ReplaceAll(text, []byte("\n"+mark), []byte("\n"))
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
