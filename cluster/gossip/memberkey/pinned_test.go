package memberkey

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned020Exchange(t *testing.T) {
	p, s := pinned.Open(t), state{rank: member, inForce: true, cluster: 4, key: [Size]byte{5}}
	p.Check("box of a question", s.seal(nil, boxCipher("credential", sideAsk, []byte("nonces"))))
	p.Check("box of an answer", s.seal(nil, boxCipher("credential", sideAnswer, []byte("nonces"))))
	p.Check("greeting", []byte{greeting})
	p.Check("ranks", []byte{byte(none), byte(proposed), byte(received), byte(member)})
}
