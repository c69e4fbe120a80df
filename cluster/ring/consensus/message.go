package consensus

import (
	"errors"
	"fmt"

	"kvstore/cluster/ring"
)

// Kind is the phase of a Request. Values are part of the protocol.
type Kind uint8

const (
	// Prepare asks for the promise to take part in no ballot lower than Ballot. It has no ring.
	Prepare Kind = 1
	// Accept asks for a vote for Ring in Ballot.
	Accept Kind = 2
	// Learn announces that Ring was chosen. Base and Ballot are zero.
	Learn Kind = 3
)

// Request is a message from a proposer to an acceptor:
//
//	kind 1 | flags 1 | base: generation 8, epoch 8, hash 8 | ballot: counter 8, node 8 | ring (the rest, may be empty)
//
// Integers are big endian. Flag 1 is Forced, and message_delta.go explains flag 2. The others are zero.
type Request struct {
	Kind Kind
	// Forced means that the majority is lost for good. The acceptor then votes even if the ring
	// does not name its incarnation.
	Forced bool
	Base   Base
	Ballot Ballot
	Ring   *ring.Ring
}

// Verdict is the result in an acceptor's answer. Values are part of the protocol.
type Verdict uint8

const (
	// Yes: promised, accepted, or stored. The answer to a Prepare contains the last accepted ring
	// and its ballot, if there is one.
	Yes Verdict = 1
	// Outbid: the acceptor has promised to take part in no ballot lower than Ballot.
	Outbid Verdict = 2
	// Superseded: the acceptor knows that Ring, which is newer than the base, was chosen.
	Superseded Verdict = 3
	// Behind: the acceptor does not know the base. The proposer must send a Learn, and repeat the
	// request.
	Behind Verdict = 4
	// NoVoter: the ring does not give this incarnation of the acceptor a vote.
	NoVoter Verdict = 5
)

// Answer is an acceptor's answer to a Request:
//
//	verdict 1 | ballot: counter 8, node 8 | ring (the rest, may be empty)
type Answer struct {
	Verdict Verdict
	Ballot  Ballot
	Ring    *ring.Ring
}

const (
	requestHead = 2 + baseSize + ballotSize
	answerHead  = 1 + ballotSize
	flagForced  = 1
	flagDeltas  = 2
)

// ErrMessage is wrapped by errors about requests and answers that cannot be decoded.
var ErrMessage = errors.New("malformed message of the register")

// IsLearn reports whether an encoded request is a Learn. A Learn asks for no vote, so any member of
// the cluster may send it.
func IsLearn(request []byte) bool { return len(request) > 0 && Kind(request[0]) == Learn }

// Encode returns the request's encoding.
func (r *Request) Encode() []byte {
	flags := byte(0)
	if r.Forced {
		flags = flagForced
	}
	return appendRing(r.Ballot.append(r.Base.append([]byte{byte(r.Kind), flags})), r.Ring)
}

func (r *Request) decode(b []byte, find bases) (err error) {
	if len(b) < requestHead {
		return fmt.Errorf("%w: request of %d bytes", ErrMessage, len(b))
	}
	*r = Request{Kind: Kind(b[0]), Forced: b[1]&flagForced != 0, Base: readBase(b[2:]), Ballot: readBallot(b[2+baseSize:])}
	if r.Kind < Prepare || r.Kind > Learn || b[1] > flagForced|flagDeltas {
		return fmt.Errorf("%w: request of kind %d, flags %d", ErrMessage, b[0], b[1])
	}
	if r.Ring, err = readRing(b[requestHead:], find); err != nil {
		return err
	}
	if (r.Ring == nil) != (r.Kind == Prepare) {
		return fmt.Errorf("%w: request of kind %d with %d bytes of a ring", ErrMessage, b[0], len(b)-requestHead)
	}
	return nil
}

// Encode returns the answer's encoding.
func (a *Answer) Encode() []byte {
	return appendRing(a.Ballot.append([]byte{byte(a.Verdict)}), a.Ring)
}

// Decode decodes the output of Encode.
func (a *Answer) Decode(b []byte) error { return a.decode(b, noBases) }

func (a *Answer) decode(b []byte, find bases) (err error) {
	if len(b) < answerHead {
		return fmt.Errorf("%w: answer of %d bytes", ErrMessage, len(b))
	}
	*a = Answer{Verdict: Verdict(b[0]), Ballot: readBallot(b[1:])}
	if a.Verdict < Yes || a.Verdict > NoVoter {
		return fmt.Errorf("%w: verdict %d", ErrMessage, b[0])
	}
	if a.Ring, err = readRing(b[answerHead:], find); err != nil {
		return err
	}
	if a.Verdict == Superseded && a.Ring == nil {
		return fmt.Errorf("%w: superseded by no ring", ErrMessage)
	}
	return nil
}

func appendRing(dst []byte, r *ring.Ring) []byte {
	if r == nil {
		return dst
	}
	return r.Append(dst)
}

func readRing(b []byte, find bases) (*ring.Ring, error) {
	if len(b) == 0 {
		return nil, nil
	}
	r, err := ring.DecodeDelta(b, find)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	return r, nil
}
