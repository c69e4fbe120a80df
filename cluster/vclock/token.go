package vclock

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// A token is the printable form of a context: base64url without padding of
//
//	version 1 byte | cluster id 8 | key hash 8 | context | xxhash64 of the rest 8
//
// Version 1 has the context in the layout of an object's full form, version 2 in that of the dotted
// form. A token is bound to a cluster and a key, because the context of another key would cover
// values that it has never seen. The checksum detects accidental damage. It is no signature: a
// client that may write a key may replace its values anyhow.
const (
	tokenFull   = 1
	tokenDotted = 2
	tokenHead   = 1 + 8 + 8
	tokenMin    = tokenHead + 8 + 1 + 8

	// MaxToken is the length of the longest accepted token.
	MaxToken = (tokenMin+2*(2+MaxDecodeEntries*dotSize))*4/3 + 3
)

var (
	// ErrContextForeign refuses a token of another cluster or another key.
	ErrContextForeign = errors.New("context belongs to another key or cluster")
	// ErrContextDamaged refuses invalid and damaged tokens.
	ErrContextDamaged = errors.New("context is damaged")
)

var tokenEncoding = base64.RawURLEncoding.Strict()

// EncodeToken returns c as a token that is bound to a cluster and a key.
func (c *Context) EncodeToken(clusterID, keyHash uint64) string {
	raw := make([]byte, 0, tokenMin+4+(len(c.Entries)+len(c.Dots))*dotSize)
	if len(c.Dots) == 0 {
		raw = append(raw, tokenFull)
	} else {
		raw = append(raw, tokenDotted)
	}
	raw = binary.BigEndian.AppendUint64(raw, clusterID)
	raw = binary.BigEndian.AppendUint64(raw, keyHash)
	raw = c.append(raw)
	raw = binary.BigEndian.AppendUint64(raw, xxhash.Sum64(raw))
	return tokenEncoding.EncodeToString(raw)
}

// ParseToken decodes a token, which must be bound to the given cluster and key, into c. The empty
// token is the empty context, which covers nothing. After an error, which wraps ErrContextForeign
// or ErrContextDamaged, c is empty.
func (c *Context) ParseToken(token []byte, clusterID, keyHash uint64) error {
	if len(token) == 0 {
		c.Reset()
		return nil
	}
	cluster, hash, err := c.DecodeToken(token)
	if err != nil {
		return err
	}
	if cluster != clusterID || hash != keyHash {
		c.Reset()
		return ErrContextForeign
	}
	return nil
}

// DecodeToken decodes a token into c, and returns the cluster and the key hash to which it is
// bound. It serves comparisons of contexts without a named key.
func (c *Context) DecodeToken(token []byte) (clusterID, keyHash uint64, err error) {
	c.Reset()
	if len(token) > MaxToken {
		return 0, 0, fmt.Errorf("%w: too long", ErrContextDamaged)
	}
	raw, err := tokenEncoding.AppendDecode(nil, token)
	// The decoder skips line breaks, which a valid token does not contain.
	if err != nil || tokenEncoding.EncodedLen(len(raw)) != len(token) {
		return 0, 0, fmt.Errorf("%w: not base64url", ErrContextDamaged)
	}
	if len(raw) < tokenMin {
		return 0, 0, fmt.Errorf("%w: too short", ErrContextDamaged)
	}
	body, sum := raw[:len(raw)-8], raw[len(raw)-8:]
	if xxhash.Sum64(body) != binary.BigEndian.Uint64(sum) {
		return 0, 0, fmt.Errorf("%w: checksum", ErrContextDamaged)
	}
	if body[0] != tokenFull && body[0] != tokenDotted {
		return 0, 0, fmt.Errorf("%w: version %d", ErrContextDamaged, body[0])
	}
	rest, err := c.decode(body[tokenHead:], body[0] == tokenDotted)
	if err != nil || len(rest) > 0 {
		c.Reset()
		return 0, 0, fmt.Errorf("%w: contents", ErrContextDamaged)
	}
	return binary.BigEndian.Uint64(body[1:]), binary.BigEndian.Uint64(body[9:]), nil
}
