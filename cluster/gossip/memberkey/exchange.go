package memberkey

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// An exchange has three messages:
//
//	answering node   greeting (1) ‖ nonce (32); or one other byte if it is a member without a key
//	asking node      nonce (32) ‖ count (1) ‖ a box for each of its credentials
//	answering node   a box for the first credential that it accepts; else as many zeros
//
// A credential is a key, the hash of a password, or empty. A box is a state under AES-GCM:
//
//	rank (1) ‖ in force (1) ‖ cluster id (8, big endian) ‖ key (32) ‖ tag (16)
//
// The cipher's key is HMAC-SHA256(credential, side ‖ both nonces). It seals one box, so its nonce is 0.
const (
	greeting = 'K'
	boxSize  = 2 + 8 + Size + 16
	// maxBoxes bounds the guesses in one exchange: a key, the empty credential and some passwords.
	maxBoxes = 8

	sideAsk    = "kvstore ask"
	sideAnswer = "kvstore answer"
)

var (
	// ErrNoKey says that the other node takes part in no exchange. It has a cluster.secret or another
	// cluster.name, or its cluster is of an earlier release.
	ErrNoKey = errors.New("the node hands out no key")
	// ErrDenied says that the two nodes have no credential in common.
	ErrDenied = errors.New("the nodes have no password in common")
)

func boxCipher(credential, side string, nonces []byte) cipher.AEAD {
	mac := hmac.New(sha256.New, []byte(credential))
	mac.Write(append([]byte(side), nonces...))
	block, _ := aes.NewCipher(mac.Sum(nil)) // the size is valid
	gcm, _ := cipher.NewGCM(block)          // so is the cipher
	return gcm
}

func (s state) seal(dst []byte, box cipher.AEAD) []byte {
	plain := append(binary.BigEndian.AppendUint64([]byte{byte(s.rank), 0}, s.cluster), s.key[:]...)
	if s.inForce {
		plain[1] = 1
	}
	return box.Seal(dst, make([]byte, box.NonceSize()), plain, nil)
}

func unseal(sealed []byte, box cipher.AEAD) (s state, ok bool) {
	plain, err := box.Open(nil, make([]byte, box.NonceSize()), sealed, nil)
	if err != nil || rank(plain[0]) > member {
		return s, false
	}
	return state{rank(plain[0]), plain[1] != 0, binary.BigEndian.Uint64(plain[2:]), [Size]byte(plain[10:])}, true
}

// Ask makes an exchange with the node at the other end of conn.
func (k *Key) Ask(conn io.ReadWriter) error {
	hello := make([]byte, 1+Size)
	n, err := io.ReadFull(conn, hello[:1])
	if n == 1 && hello[0] != greeting {
		return ErrNoKey
	}
	if err == nil {
		_, err = io.ReadFull(conn, hello[1:])
	}
	if err != nil {
		return fmt.Errorf("ask for the key of the members: %w", err)
	}
	nonce := draw()
	nonces := append(hello[1:], nonce[:]...)
	own, credentials := k.offer()
	request := append(nonce[:], byte(len(credentials)))
	for _, c := range credentials {
		told := own
		if c == "" {
			told = state{} // anybody can open this box
		}
		request = told.seal(request, boxCipher(c, sideAsk, nonces))
	}
	answer := make([]byte, boxSize)
	if _, err = conn.Write(request); err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if err != nil {
		return fmt.Errorf("ask for the key of the members: %w", err)
	}
	for _, c := range credentials {
		// Only a member can say that its cluster needs no password.
		if other, ok := unseal(answer, boxCipher(c, sideAnswer, nonces)); ok && (c != "" || other.rank == member) {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.merge(other)
			return nil
		}
	}
	return ErrDenied
}

// offer returns this node's state, and the credentials with which it asks.
func (k *Key) offer() (own state, credentials []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.update()
	if k.state.rank != none {
		credentials = []string{string(k.state.key[:])}
	}
	if k.state.rank != member {
		hashes, _ := k.o.Logins()
		credentials = slices.Concat(credentials, hashes[:min(len(hashes), maxBoxes-2)], []string{""})
	}
	return k.state, credentials
}

// Answer serves the Ask of another node.
func (k *Key) Answer(conn io.ReadWriter) error {
	if own, _ := k.offer(); own.rank == none && own.cluster != 0 {
		_, err := conn.Write([]byte{0})
		return err
	}
	nonce, head := draw(), make([]byte, Size+1)
	if _, err := conn.Write(append([]byte{greeting}, nonce[:]...)); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn, head); err != nil {
		return err
	}
	boxes := make([]byte, boxSize*min(int(head[Size]), maxBoxes))
	if _, err := io.ReadFull(conn, boxes); err != nil {
		return err
	}
	answer, denied := k.judge(boxes, append(nonce[:], head[:Size]...))
	_, err := conn.Write(answer)
	return errors.Join(denied, err)
}

// judge returns the answer to the boxes of another node.
func (k *Key) judge(boxes, nonces []byte) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.update()
	credentials, anybody := k.o.Logins()
	if k.state.rank != none {
		credentials = slices.Insert(credentials, 0, string(k.state.key[:]))
	}
	if anybody {
		credentials = append(credentials, "")
	}
	for _, c := range credentials {
		box := boxCipher(c, sideAsk, nonces)
		for sealed := range slices.Chunk(boxes, boxSize) {
			if other, ok := unseal(sealed, box); ok {
				k.merge(other)
				return k.state.seal(nil, boxCipher(c, sideAnswer, nonces)), nil
			}
		}
	}
	return make([]byte, boxSize), ErrDenied
}
