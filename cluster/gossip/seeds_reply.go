package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync"
)

// replyLimit bounds the recorded part of a seed's answer. Every error of memberlist fits.
const replyLimit = 4 << 10

// encrypted is the first byte of a message that memberlist has encrypted. The rest is
//
//	length 4 (big endian) | version 1 | nonce 12 | ciphertext and tag of AES-GCM
//
// The tag also authenticates the first five bytes and the label.
const encrypted = 10

// reply is the answer on the connections to a seed. Gossip may have one of its own while the node
// tries to join.
type reply struct {
	mu  sync.Mutex
	got []byte // guarded by mu: the first replyLimit bytes
	err error  // guarded by mu: end of the connection; nil if there was none or it was not read to its end
}

// add records the result of a read or a write.
func (r *reply) add(b []byte, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.got = append(r.got, b[:min(len(b), replyLimit-len(r.got))]...)
	if r.err == nil {
		r.err = err
	}
}

// isHangUp reports whether the other side closed the connection without an answer.
func (r *reply) isHangUp() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	timeout, ok := errors.AsType[net.Error](r.err)
	return r.err != nil && len(r.got) == 0 && !(ok && timeout.Timeout())
}

// obstacle returns why the exchange with the seed failed. Only an answer proves a refusal: a silent
// seed is not up yet.
func (r *reply) obstacle(keys [][]byte, label string) obstacle {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case len(r.got) == 0:
		return absent
	case bytes.HasPrefix(r.got, []byte(barredRefusal)):
		return barred
	case bytes.HasPrefix(r.got, []byte(closedRefusal)):
		return otherPassword
	case bytes.HasPrefix(r.got, []byte(nameRefusal)):
		return otherCluster
	case r.got[0] == encrypted && len(keys) == 0, r.got[0] != encrypted && len(keys) > 0, r.got[0] == encrypted && !slices.ContainsFunc(keys, func(key []byte) bool { return r.opens(key, label) }):
		return otherKey
	}
	return absent
}

// opens reports whether key decrypts the answer. It also returns true for an incomplete answer:
// either it was long, and so no error, or the connection broke. The caller holds mu.
func (r *reply) opens(key []byte, label string) bool {
	const head, version, nonce = 5, 1, 12
	if len(r.got) < head {
		return true
	}
	size := int(binary.BigEndian.Uint32(r.got[1:]))
	if size < version+nonce || len(r.got) < head+size {
		return true
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return true // Start has checked the key
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return true
	}
	sealed := r.got[head+version : head+size]
	_, err = gcm.Open(nil, sealed[:nonce], sealed[nonce:], append(bytes.Clone(r.got[:head]), label...))
	return err == nil
}
