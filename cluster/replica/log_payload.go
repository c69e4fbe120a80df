package replica

import (
	"encoding/binary"
	"errors"
	"iter"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
	"kvstore/storage/tally"
)

// The payload of an entry has the effects of one run, one for each key. An entry without effects has no bytes.
//
//	payload   count | token 8 of each effect | effects
//	effect    form 1 | database 1 | name | record | finished, if the form is formFinished
//	finished  change of the sum 8 | age | tallies | proof
//
// Name, record, tallies and proof each follow their length. Numbers without a size are uvarints, and the others little
// endian. The age is the time of the record's newest sibling minus its vclock.Object.Oldest. The tallies are a list of
// package tally. The proof is that of proof.go, for the sum that the leaf has after all earlier entries.
//
// For example, the effect on the key "k" of database 2 at token 0x1234, with the record aa bb and no proof, is
//
//	01 | 34 12 00 00 00 00 00 00 | 01 | 02 | 01 6b | 02 aa bb

// form says what the record of an effect is.
type form uint8

const (
	// formWhole is the key's only record. A replica merges it.
	formWhole form = iota + 1
	// formFinished is formWhole that a replica with the leaf's earlier sum stores as it is.
	formFinished
	// formPart is a part of a large collection, which builds on the previous version.
	formPart
	// formFirstPart is a part that builds on nothing. It has all elements, whatever a replica still holds.
	formFirstPart
)

const tokenSize = 8

// effectOverhead bounds what an effect adds to a payload beside its name, its record and its tallies.
const effectOverhead = tokenSize + 2 + 8 + 5*binary.MaxVarintLen64 + MaxProof

var errPayload = errors.New("malformed payload of a log entry")

// sentEffect is an effect as a payload has it.
type sentEffect struct {
	key      Key
	form     form
	record   []byte
	recordAt int // in the payload

	// These are those of formFinished.
	delta, age   uint64
	tally, proof []byte

	// These are set by applier.joinParts.
	previous    *sentEffect
	isContinued bool
}

// TokensOf yields the token of each effect of a payload. It decodes no effect, and yields nothing if the tokens are
// cut short.
func TokensOf(payload []byte) iter.Seq[ring.Token] {
	return func(yield func(ring.Token) bool) {
		in := codec.NewReader(payload)
		for tokens := readTokens(&in); len(tokens) > 0; tokens = tokens[tokenSize:] {
			if !yield(ring.Token(binary.LittleEndian.Uint64(tokens))) {
				return
			}
		}
	}
}

func readTokens(in *codec.Reader) []byte {
	count := in.Uvarint()
	if count == 0 || count > uint64(len(in.Rest())) { // the product below must not overflow
		in.Fail()
	}
	return in.Take(count * tokenSize)
}

// Effect is the strict record of a key, or the part of its large collection, as other replicas merge it.
type Effect struct {
	Key    Key
	Record []byte
	// BuildsOnNothing is Scratch.BuildsOnNothing of its run.
	BuildsOnNothing bool
}

// AppendPayload appends a payload for Entry.IsUnseen. Each replica merges its effects.
func AppendPayload(dst []byte, effects []Effect) []byte {
	if len(effects) == 0 {
		return dst
	}
	dst = appendTokens(dst, len(effects), func(i int) ring.Token { return effects[i].Key.Token })
	for _, e := range effects {
		sent := sentEffect{key: e.Key, form: formWhole, record: e.Record}
		if vclock.IsPaged(e.Record) {
			sent.form = formOfPart(e.BuildsOnNothing)
		}
		dst = sent.append(dst)
	}
	return dst
}

func formOfPart(buildsOnNothing bool) form {
	if buildsOnNothing {
		return formFirstPart
	}
	return formPart
}

// appendTokens begins the payload of n effects.
func appendTokens(dst []byte, n int, token func(i int) ring.Token) []byte {
	dst = binary.AppendUvarint(dst, uint64(n))
	for i := range n {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(token(i)))
	}
	return dst
}

// append appends the effect to a payload, and sets recordAt.
func (e *sentEffect) append(payload []byte) []byte {
	payload = appendField(append(payload, byte(e.form), e.key.DB), e.key.Name)
	payload = appendField(payload, e.record)
	if e.recordAt = len(payload) - len(e.record); e.form != formFinished {
		return payload
	}
	payload = binary.AppendUvarint(binary.LittleEndian.AppendUint64(payload, e.delta), e.age)
	return appendField(appendField(payload, e.tally), e.proof)
}

func appendField(dst, field []byte) []byte {
	return pieces.Append(binary.AppendUvarint(dst, uint64(len(field))), field)
}

// appendEffects decodes a payload, and appends its effects to dst. They refer to the payload. Their records are not
// checked.
func appendEffects(dst []sentEffect, payload []byte) ([]sentEffect, error) {
	if len(payload) == 0 {
		return dst, nil
	}
	in := codec.NewReader(payload)
	for tokens := readTokens(&in); len(tokens) > 0 && !in.Failed(); tokens = tokens[tokenSize:] {
		dst = append(dst, sentEffect{key: Key{Token: ring.Token(binary.LittleEndian.Uint64(tokens))}})
		dst[len(dst)-1].read(&in, len(payload))
	}
	if in.Failed() || in.More() {
		return dst, errPayload
	}
	return dst, nil
}

// read reverses append, in a payload of a size. The effect has its token already.
func (e *sentEffect) read(in *codec.Reader, size int) {
	e.form, e.key.DB = form(in.Byte()), in.Byte()
	e.key.Name, e.record = in.Bytes(), in.Bytes()
	if e.recordAt = size - len(in.Rest()) - len(e.record); e.form == formFinished {
		e.delta, e.age = in.LittleUint64(), in.Uvarint()
		e.tally, e.proof = in.Bytes(), in.Bytes()
	}
	isKey := e.key.Token < ring.TokenEnd && IsDatabase(e.key.DB)
	isKnown := formWhole <= e.form && e.form <= formFirstPart
	if !isKey || !isKnown || len(e.record) == 0 || !tally.Valid(e.tally) {
		in.Fail()
	}
}

// decode decodes the record.
func (e *sentEffect) decode(o *vclock.Object) error {
	if o.Decode(e.record) != nil || o.Term == 0 || o.Paged() != e.isPart() {
		return errPayload
	}
	return nil
}

func (e *sentEffect) isPart() bool { return e.form >= formPart }
