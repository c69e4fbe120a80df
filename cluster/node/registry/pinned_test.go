package registry

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedEntries(t *testing.T) {
	p := pinned.Open(t)
	all := entries{"user": {version: version{time: 1, node: 2}, base: version{time: 3, node: 4}, value: "on"}}
	p.Check("file", all.append(nil))
	p.Check("message", message{flags: conditional, digest: 5, entries: all}.encode())
	p.Check("flags", []byte{conditional, conflict, unsaved})
}

func TestPinned070Flags(t *testing.T) {
	pinned.Open(t).Check("own only", message{flags: ownOnly, digest: 1}.encode())
}
