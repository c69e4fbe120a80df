package logging

import (
	"io"
	"regexp"
)

// keyHider masks the field "key" of JSON lines, in which events name the key of a user.
type keyHider struct {
	out   io.Writer
	field *regexp.Regexp
}

func hideKeys(out io.Writer) io.Writer {
	return keyHider{out, regexp.MustCompile(`([{,]"key":)"(?:[^"\\]|\\.)*"`)}
}

func (h keyHider) Write(line []byte) (int, error) {
	_, err := h.out.Write(h.field.ReplaceAll(line, []byte(`$1"hidden"`)))
	return len(line), err
}
