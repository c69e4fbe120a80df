package prefix

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/tests/pinned"
)

func TestPinned030Entry(t *testing.T) {
	p := pinned.Open(t)
	p.Check("name", []byte(nameOf(0xa1)))
	p.Check("value", []byte(encode(op.StrictKeys{Prefixes: []string{"lock:", ",\x00"}})))
}

func TestPinned050Entry(t *testing.T) {
	pinned.Open(t).Check("all keys", []byte(encode(op.StrictKeys{Prefixes: []string{"lock:"}, All: true})))
}
