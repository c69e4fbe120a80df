package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const (
	// maxList bounds the records in a list: 256 KiB.
	maxList = 16384
	// maxAsked bounds the sums in an answer: 128 KiB.
	maxAsked = 16384
)

// serve answers a request by a ring, which may be nil.
func (k *Keeper) serve(ctx context.Context, r *ring.Ring, from ring.NodeID, body []byte) ([]byte, error) {
	m := &reader{codec.NewReader(body)}
	op := m.Byte()
	if m.Failed() {
		return nil, errMalformed
	}
	if r == nil {
		return nil, errNoRing
	}
	switch op {
	case opStates:
		return k.serveStates(r, from, m)
	case opKnown:
		return k.serveKnown(from, m)
	case opSums:
		return k.serveSums(m)
	case opList, opSplit, opFetch, opPull:
		edition := m.Uint32()
		answer, at, err := k.serveRecords(ctx, op, m)
		if err == nil {
			err = k.checkEdition(r.PartitionOf(at), edition) // afterwards, because the edition may have changed meanwhile
		}
		if errors.Is(err, errDamaged) && (op == opList || op == opFetch) {
			err = nil // the answer has met no loss, and the other copy may need it for its own
		}
		if err != nil {
			return nil, err
		}
		return answer, nil
	case opPush:
		return nil, k.servePush(ctx, r, m, false)
	case opLogged:
		return k.serveLogged(ctx, r, from, m)
	case opApplied:
		return nil, k.serveApplied(ctx, m)
	case opCovers:
		return nil, k.serveCovers(ctx, m)
	case opHorizon:
		return nil, k.serveHorizon(ctx, m)
	case opElements:
		return k.serveElements(ctx, r, from, m)
	case opAgree, opAgreeWithout, opAgreeApart:
		return nil, k.serveAgree(m, op)
	case opShed:
		k.shed(r)
		return nil, nil
	case opWithout:
		return k.serveWithout(ctx, r, 1, m)
	case opApart:
		return k.serveWithout(ctx, r, int(m.Uint16()), m)
	case opCollect:
		return nil, k.serveCollect(r, m)
	case opHints:
		var out []byte
		for m.More() {
			out = append(out, flag(k.o.Requests.Unsteady(ring.Partition(m.Uint16())), 1))
		}
		return out, m.err()
	case opHanding:
		var out []byte
		for m.More() {
			out = append(out, flag(k.o.Requests.ReplayingHints(ring.Partition(m.Uint16())), 1))
		}
		return out, m.err()
	case opLost, opForget:
		return k.serveLost(r, op, m)
	case opRebuild:
		if l := m.leaves(); !m.Failed() {
			k.markInexact(l)
		}
		return nil, m.err()
	case opRepair:
		return k.serveRepair(ctx, r, m)
	case opNearby:
		return nil, k.serveNearby(ctx, r, m)
	case opCompared:
		return k.serveCompared(r, m)
	case opMark:
		if p := ring.Partition(m.Uint16()); !m.Failed() {
			k.markHere(p, 0)
		}
		return nil, m.err()
	}
	return nil, errMalformed
}

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

// serveStates answers opStates. The horizons in the request may show that copies here are outdated.
func (k *Keeper) serveStates(r *ring.Ring, from ring.NodeID, m *reader) (out []byte, err error) {
	for m.More() {
		p := ring.Partition(m.Uint16())
		collected := m.horizon()
		if m.Failed() {
			return nil, errMalformed
		}
		if err := k.learnHorizon(p, from, collected); err != nil {
			return nil, err
		}
		s := k.stateOf(r, p)
		out = s.append(out)
	}
	return out, m.err()
}

// serveRecords answers requests for records. It also returns their first token.
func (k *Keeper) serveRecords(ctx context.Context, op byte, m *reader) ([]byte, ring.Token, error) {
	switch op {
	case opList:
		return k.serveList(ctx, m)
	case opSplit:
		return k.serveSplit(m)
	case opFetch:
		return k.serveFetch(ctx, m)
	}
	return k.servePull(ctx, m)
}

func (k *Keeper) serveSums(m *reader) (out []byte, err error) {
	for m.More() {
		l := m.leaves()
		parts := uint32(m.Uint16())
		if m.Failed() || parts == 0 || (l.hi-l.lo)%parts != 0 || len(out)/8+int(parts) > maxAsked {
			return nil, errMalformed
		}
		for _, sum := range k.partSums(l, parts) {
			out = binary.BigEndian.AppendUint64(out, sum)
		}
	}
	return out, m.err()
}

// partSums divides a range into equal parts, and returns the sum of each.
func (k *Keeper) partSums(l leafRange, parts uint32) []uint64 {
	each := (l.hi - l.lo) / parts
	if each == 1 {
		return k.o.Store.AppendSums(nil, l.lo, l.hi)
	}
	out := make([]uint64, parts)
	for i := range parts {
		out[i] = k.o.Store.Sum(l.lo+i*each, l.lo+(i+1)*each)
	}
	return out
}

func (k *Keeper) serveList(ctx context.Context, m *reader) ([]byte, ring.Token, error) {
	below, limit, from := m.horizon(), int(m.Uint32()), m.Bytes()
	var spans []span
	for m.More() {
		spans = append(spans, m.span())
	}
	if m.Failed() || limit < 1 || limit > maxList || len(spans) == 0 {
		return nil, 0, errMalformed
	}
	entries, next, hidden, err := k.list(ctx, spans, from, nil, below, limit)
	if err != nil {
		return nil, 0, err
	}
	out := appendBytes([]byte{flag(hidden, flagHidden)}, next)
	for _, e := range entries {
		out = appendEntry(out, e)
	}
	return out, spans[0].lo, nil
}

func (k *Keeper) serveSplit(m *reader) (out []byte, at ring.Token, err error) {
	below, s, parts := m.horizon(), m.span(), int(m.Uint16())
	if m.Failed() || parts < 1 || parts > maxAsked {
		return nil, 0, errMalformed
	}
	sums, err := k.sums(s, parts, below)
	for _, sum := range sums {
		out = binary.BigEndian.AppendUint64(out, sum)
	}
	return out, s.lo, err
}

func (k *Keeper) serveFetch(ctx context.Context, m *reader) ([]byte, ring.Token, error) {
	wanted := m.entries()
	if m.Failed() || len(wanted) == 0 {
		return nil, 0, errMalformed
	}
	p := page{}
	done, err := k.fetch(ctx, wanted, &p)
	if err != nil {
		return nil, 0, err
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(done)), p.out...), wanted[0].token, nil
}

// fetch adds requested records to a page, and returns the number of processed entries. Entries with
// the same token must be adjacent.
func (k *Keeper) fetch(ctx context.Context, wanted []entry, p *page) (done int, err error) {
	task := k.o.Pacer.Begin(ctx)
	defer task.Rest()
	for done < len(wanted) {
		task.Step()
		token, same := wanted[done].token, done+1
		for same < len(wanted) && wanted[same].token == token {
			same++
		}
		records, err := k.recordsOf(token)
		if err != nil {
			return done, err
		}
		for _, e := range wanted[done:same] {
			i := slices.IndexFunc(records, func(r sumRecord) bool { return r.sum == e.sum })
			if i < 0 { // replaced meanwhile: the present records cover it
				for _, r := range records {
					p.out = appendRecord(p.out, r.key, r.value)
				}
			} else if !p.add(records[i].key, records[i].value) {
				return done, nil
			}
			done++
		}
		if len(p.out) >= pageBytes {
			return done, nil
		}
	}
	return done, nil
}

// sumRecord is a record with its sum.
type sumRecord struct {
	sum        uint64
	key, value []byte
}

func (k *Keeper) servePull(ctx context.Context, m *reader) ([]byte, ring.Token, error) {
	below, from, to := m.horizon(), m.Bytes(), m.token()
	if m.Failed() || len(from) < 8 {
		return nil, 0, errMalformed
	}
	lo := ring.Token(binary.BigEndian.Uint64(from))
	if lo > to {
		return nil, 0, errMalformed
	}
	room := pageRooms.Get().(*[pageBytes + maxHead]byte)
	defer pageRooms.Put(room)
	p, task := page{out: room[:0]}, k.o.Pacer.Begin(ctx)
	defer task.Rest()
	var next []byte
	_, err := k.walk(span{lo, to}, from, below, func(_ ring.Token, name, value []byte) bool {
		if task.Step(); p.add(name, value) {
			return true
		}
		next = slices.Clone(name)
		return false
	})
	if err != nil {
		return nil, 0, err
	}
	return append(appendBytes(nil, next), p.out...), lo, nil
}

// pageRooms has the memory in which pages are built. Most partitions fill only a part of one.
var pageRooms = sync.Pool{New: func() any { return new([pageBytes + maxHead]byte) }}

// maxHead is the greatest size of the lengths before a record's key and value.
const maxHead = 2 * binary.MaxVarintLen64

// servePush merges records that were sent to an edition of this copy. It may have to leave the logged ones to its
// log.
func (k *Keeper) servePush(ctx context.Context, r *ring.Ring, m *reader, isLeftOut bool) error {
	edition, records := m.Uint32(), m.records()
	if m.Failed() || len(records) == 0 || len(records[0].Key) < 8 {
		return errMalformed
	}
	token := ring.Token(binary.BigEndian.Uint64(records[0].Key))
	if token >= ring.TokenEnd {
		return errMalformed
	}
	if isLeftOut {
		records = k.withoutLogged(records)
	}
	for slice := range pace.Slices(ctx, k.o.Pacer, records) {
		if err := k.checkEdition(r.PartitionOf(token), edition); err != nil {
			return err
		}
		if err := k.o.Store.Repair(slice, 0); err != nil {
			return err
		}
	}
	return nil
}

// serveAgree records that this copy has everything that all replicas had at the start of a round.
// complete says that the round has left out none of them.
func (k *Keeper) serveAgree(m *reader, op byte) error {
	var ps []ring.Partition
	var editions, disturbances []uint32
	var horizons, parted []hlc.Timestamp
	for m.More() {
		ps, editions = append(ps, ring.Partition(m.Uint16())), append(editions, m.Uint32())
		disturbances, horizons = append(disturbances, m.Uint32()), append(horizons, m.horizon())
		if op == opAgreeApart {
			parted = append(parted, m.horizon())
		}
	}
	if m.Failed() {
		return errMalformed
	}
	return k.agree(ps, editions, disturbances, horizons, parted, op == opAgree)
}

func (k *Keeper) agree(ps []ring.Partition, editions, disturbances []uint32, horizons, parted []hlc.Timestamp, complete bool) error {
	k.collecting <- struct{}{}
	defer func() { <-k.collecting }()
	sync := false
	for i, p := range ps {
		if horizons[i] != 0 && k.o.Requests.Moving(p) {
			return errMoving
		}
		if k.isAhead(horizons[i]) {
			return errEarly
		}
		if log := k.logOf(p); log != nil && log.HasBegun() && !log.HasAgreed(horizons[i]) {
			return errUnapplied
		}
		if err := k.checkEdition(p, editions[i]); err != nil {
			return err
		}
		sync = sync || horizons[i] != 0
	}
	now, gone := time.Now().UnixMilli(), false
	err := k.change(ps, sync, func(i int, p *partition) {
		if p.filling || p.edition != editions[i] {
			gone = true
			return
		}
		p.agreed = max(p.agreed, horizons[i])
		if complete {
			p.ended, p.reason, p.failures, p.parted = now, "", 0, 0
		} else if parted != nil && horizons[i] != 0 {
			p.parted = max(p.parted, parted[i])
		}
	})
	if err == nil && gone {
		err = errEdition
	}
	for i, p := range ps {
		if err == nil && complete {
			k.o.Requests.Settle(p, disturbances[i])
		}
	}
	return err
}

// serveCollect allows the removal of dead records that all replicas have.
func (k *Keeper) serveCollect(r *ring.Ring, m *reader) error {
	var ps []ring.Partition
	var horizons []hlc.Timestamp
	for m.More() {
		ps, horizons = append(ps, ring.Partition(m.Uint16())), append(horizons, m.horizon())
	}
	if m.Failed() {
		return errMalformed
	}
	return k.allAgreed(r, ps, horizons)
}

func (k *Keeper) allAgreed(r *ring.Ring, ps []ring.Partition, horizons []hlc.Timestamp) error {
	k.collecting <- struct{}{}
	defer func() { <-k.collecting }()
	for i, p := range ps {
		if k.o.Requests.Moving(p) {
			return errMoving
		}
		if k.partitionState(p).agreed < horizons[i] {
			return errFilling // it has lost its own agreement since
		}
	}
	err := k.change(ps, false, func(i int, p *partition) { p.collected = max(p.collected, horizons[i]) })
	if err != nil {
		return err
	}
	for i, p := range ps {
		first, last := r.SlotRange(p)
		k.o.Store.SetDeathHorizon(first, last, horizons[i])
	}
	k.wakeUp(wakeCollect)
	return nil
}
