package prefix

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned030Entry(t *testing.T) {
	p := pinned.Open(t)
	p.Check("name", []byte(nameOf(0xa1)))
	p.Check("value", []byte(encode([]string{"lock:", ",\x00"})))
}
