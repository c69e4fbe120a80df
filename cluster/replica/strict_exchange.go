package replica

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// A strict collection goes from one version to another in one step, because a mix of two would be a
// value that no leader has written. So the source answers from a snapshot, and the target keeps what
// arrives aside until it has all. Both keep a session for that.

// maxStaged bounds the differences that a target keeps in memory, and stores under the key's lock. If
// more differs, it builds a new tree of all elements.
const maxStaged = 2 << 20

// errStrict ends an exchange whose source holds a strict object.
var errStrict = errors.New("the collection is strict")

// runStrict brings the source's version to the target, unless it is from at or before after.
func (x *exchange) runStrict(after hlc.Timestamp) error {
	source, target := inSession(x.source), x.target
	head, err := source(appendRequest(opPin, x.key, nil))
	if err != nil {
		return err
	}
	defer func() { _, _ = source(appendRequest(opEnd, x.key, nil)) }() // else the session expires
	var o vclock.Object
	if err := o.Decode(head); err != nil || o.Time() <= after {
		return err
	}
	if o.Term == 0 {
		return ErrGap // the key has just changed
	}
	// The head alone suffices if the target has the elements, or a later version. If many differ, they may have come
	// meanwhile, in a large part.
	for _, op := range [...]byte{0, opStage, 0, opBuild} {
		step := exchange{key: x.key, source: source, target: target}
		if err := step.install(op, head); err != ErrGap {
			return err
		}
	}
	return ErrGap
}

// install sends elements with an operation, and then the head.
func (x *exchange) install(op byte, head []byte) (err error) {
	session, size := inSession(x.target), 0
	x.deliver = func(part []byte, ranges []collection.Range) error {
		request := append(appendRequest(op, x.key, ranges), part...)
		if size += len(request); op == opStage && size > maxStaged {
			return ErrGap
		}
		_, err := session(request)
		return err
	}
	switch op {
	case opStage:
		err = x.run()
	case opBuild:
		x.wanted = []collection.Range{{}}
		err = x.flush()
	}
	if err != nil {
		_, _ = session(appendRequest(opEnd, x.key, nil)) // else the session expires
		return err
	}
	gap, err := session(append(appendRequest(opInstall, x.key, nil), head...))
	if err == nil && len(gap) > 0 {
		return ErrGap
	}
	return err
}

// IsOfStrict reports whether a request of an exchange may carry a strict collection.
func IsOfStrict(request []byte) bool {
	op, _, _ := vclock.Elements(request).Cut()
	return len(op) > 1
}

// inSession returns a peer whose requests belong to one new session.
func inSession(p Peer) Peer {
	id := rand.Uint64()
	return func(request []byte) ([]byte, error) {
		op, key, rest := vclock.Elements(request).Cut()
		return p(append(vclock.Elements(nil).Append(binary.BigEndian.AppendUint64(op[:1:1], id), key), rest...))
	}
}
