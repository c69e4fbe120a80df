package writes

import (
	"bytes"
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned080Ridden(t *testing.T) {
	p := pinned.Open(t)
	p.Check("short", appendHash(nil, []byte("+OK\r\n")))
	p.Check("long", appendHash(nil, bytes.Repeat([]byte("long"), 1<<18)))
}

func TestPinned090Queries(t *testing.T) {
	pinned.Open(t).Check("patient", []byte{byte(queryPatient)})
}
