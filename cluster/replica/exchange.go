package replica

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Peer brings a request to ServeElements of another replica, and returns the answer.
type Peer func(request []byte) (answer []byte, err error)

// Pull merges what another replica has of a key, and this one lacks. It serves large collections:
// the two compare digests of ever smaller ranges, and only ranges that differ travel, in parts. Both
// copies may be written meanwhile. After an error, the next call skips what has arrived.
func (r *Replica) Pull(k Key, from Peer, rule MergeRule) error {
	x := exchange{key: k, source: from, target: func(request []byte) ([]byte, error) { return r.ServeElements(request, rule) }}
	x.deliver = func(part []byte, ranges []collection.Range) error { return r.storePart(k, part, rule, ranges) }
	if err := x.run(); err != errStrict {
		return err
	}
	return x.runStrict(0)
}

// Push is Pull in the other direction. Values from at or before after are not sent.
func (r *Replica) Push(k Key, to Peer, after hlc.Timestamp) error {
	x := exchange{key: k, source: r.local, target: to}
	x.deliver = func(part []byte, _ []collection.Range) error {
		_, err := to(append(appendRequest(opMerge, k, nil), Since(part, after)...))
		return err
	}
	if err := x.run(); err != errStrict {
		return err
	}
	return x.runStrict(after)
}

// HorizonAt returns the horizon of a key at another replica.
func HorizonAt(k Key, at Peer) (hlc.Timestamp, error) {
	answer, err := at(appendRequest(opHorizon, k, nil))
	if err == nil && len(answer) != 8 {
		err = errMalformed
	}
	if err != nil {
		return 0, err
	}
	return hlc.Timestamp(binary.BigEndian.Uint64(answer)), nil
}

// Since returns an encoded object without its values from at or before a time.
func Since(object []byte, after hlc.Timestamp) []byte {
	var o vclock.Object
	if after == 0 || o.Decode(object) != nil {
		return object
	}
	if o.ForgetOld(after, nil); len(o.Siblings) == 0 {
		o.Reset()
	}
	o.ForgetOldElements(after)
	return o.Append(nil)
}

// local is this replica as a Peer.
func (r *Replica) local(request []byte) ([]byte, error) { return r.ServeElements(request, MergeRule{}) }

// exchange brings the elements of a key from one replica to another.
type exchange struct {
	key            Key
	source, target Peer
	// deliver merges a part at the target. It has all elements of the source in the ranges.
	deliver func(part []byte, ranges []collection.Range) error
	wanted  []collection.Range // that differ and are not delivered yet, in order
	empty   []collection.Range // likewise, but not read, because the source had nothing in them
}

// maxWanted is the number of ranges that are read together. So many leaves about fill a part.
const maxWanted = 48

func (x *exchange) run() error {
	if err := x.compare(collection.Range{}); err != nil {
		return err
	}
	return x.flush()
}

// compare finds the differences within a range.
func (x *exchange) compare(r collection.Range) error {
	answer, err := x.source(appendRequest(opSplit, x.key, []collection.Range{r}))
	if err != nil {
		return err
	}
	if len(answer) == 0 {
		return errStrict
	}
	pieces, has, ok := cutRanges(answer)
	if !ok || len(has) != 8*len(pieces)+1 {
		return errMalformed
	}
	held, err := x.target(appendRequest(opDigests, x.key, pieces))
	if err == nil && len(held) != 8*len(pieces) {
		err = errMalformed
	}
	leaves := has[len(has)-1] == 1
	for i := 0; i < len(pieces) && err == nil; i++ {
		switch source, target := binary.BigEndian.Uint64(has[8*i:]), binary.BigEndian.Uint64(held[8*i:]); {
		case source == target:
		case source == 0:
			x.empty = append(x.empty, pieces[i])
		case leaves || target == 0:
			err = x.want(pieces[i])
		default:
			err = x.compare(pieces[i])
		}
	}
	return err
}

func (x *exchange) want(r collection.Range) error {
	if x.wanted = append(x.wanted, r); len(x.wanted) < maxWanted {
		return nil
	}
	return x.flush()
}

// flush delivers the wanted ranges, and the head even if there are none.
func (x *exchange) flush() error {
	for {
		answer, err := x.source(appendRequest(opRead, x.key, x.wanted))
		if err != nil {
			return err
		}
		next, part, _ := vclock.Elements(answer).Cut()
		err = x.deliver(part, append(x.take(next), x.empty...))
		if x.empty = nil; err != nil || len(x.wanted) == 0 {
			return err
		}
	}
}

// take removes and returns the wanted ranges before the key next, or all if that is empty.
func (x *exchange) take(next []byte) (taken []collection.Range) {
	i := slices.IndexFunc(x.wanted, func(r collection.Range) bool { return len(r.To) == 0 || bytes.Compare(next, r.To) < 0 })
	if len(next) == 0 || i < 0 {
		taken, x.wanted = x.wanted, nil
		return taken
	}
	taken, x.wanted = slices.Clone(x.wanted[:i+1]), x.wanted[i:]
	taken[i].To, x.wanted[0].From = next, next
	return taken
}
