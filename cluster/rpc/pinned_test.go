package rpc

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedHandshake(t *testing.T) {
	p := pinned.Open(t)
	h := hello{role: rolePeer, versions: Versions{7, 8}, cluster: 1, node: 2, expected: 3, life: Life{Incarnation: 4, Since: 5}, class: Bulk, nonce: [nonceSize]byte{6}}
	a := ack{version: 8, cluster: 1, node: 3, life: Life{Incarnation: 7, Since: 9}, nonce: [nonceSize]byte{10}}
	p.Check("hello", h.append(nil))
	p.Check("ack", a.append(nil))
	p.Check("proof of the acceptor", prove([]byte("secret"), sideAccept, rolePeer, h.append(nil), a.append(nil)))
	p.Check("proof of a caller", prove([]byte("secret"), sideDial, roleCaller, h.append(nil), a.append(nil)))
}
