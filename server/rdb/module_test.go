package rdb

import (
	"fmt"
	"testing"
)

func TestDocuments(t *testing.T) {
	const head = "\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c" // the version follows
	if got := AppendModule([]byte{byte(Module)}, JSON, []byte("[]")); string(got) != head+"\x03\x05\x02[]\x00" {
		t.Errorf("a document is written as %q", got)
	}
	for value, want := range map[string]string{
		"\x03\x05\x05[ 1 ]\x00":         "[1] <nil>",
		"\x03\x05\xc0\x07\x00":          "7 <nil>",
		"\x04\x05\x04\xa1\x61a\xf5\x00": `{"a":true} <nil>`,
		"\x05\x05\x011\x00":             " values of modules (ReJSON-RL, version 5)",
		"\x03\x05\x01[\x00":             " " + ErrDocument.Error(),
		"\x03\x02\x01\x00":              " " + ErrFormat.Error(),
	} {
		var text []byte
		kind, err := Decode(Seal([]byte(head+value)), 100, func(e Element) { text = e.Text })
		if got := fmt.Sprintf("%s %v", text, err); got != want || err == nil && kind != JSON {
			t.Errorf("%q: %s of type %d, want %s", value, got, kind, want)
		}
	}
}
