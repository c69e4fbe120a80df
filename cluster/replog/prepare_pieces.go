package replog

import (
	"errors"
	"math/bits"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
)

const (
	// The engine has the pieces of each prepared entry in one of 64 streams, which follow those of the partitions.
	firstPieceStream = 1 << 15
	// preparedFor is how long pieces stay without a use.
	preparedFor = 2 * pieceWithin
)

var errNotPrepared = errors.New("this replica does not take the pieces of the entry")

// prepared is the data of a long entry that has no index yet.
type prepared struct {
	id       uint64
	data     []byte
	unlogged int // the bytes before its storedPart

	// preparedEntries.mu guards these. The engine has count pieces in a stream, up to the offset logged.
	stream        uint16
	logged, count int
	state         pieceState
	usedAt        time.Time
	holders       []ring.NodeID // at the leader: those that have it, and have not got its reference
}

// pieceState says who has the stream of a prepared entry.
type pieceState uint8

const (
	piecesRest    pieceState = iota
	piecesWritten            // by a goroutine, which gives the stream back
	piecesDoomed             // likewise, and it has to drop them
	piecesGone               // the stream is free
)

// preparedEntries are those of a Log. Their mutex comes after Log.mu, and is not held during a write.
type preparedEntries struct {
	mu  sync.Mutex
	all []*prepared
}

// find returns the prepared entry whose very data that is, or nil. The caller holds mu.
func (ps *preparedEntries) find(data []byte) *prepared {
	for _, p := range ps.all {
		if len(data) == len(p.data) && &data[0] == &p.data[0] {
			return p
		}
	}
	return nil
}

// withID returns a prepared entry, or nil. The caller holds mu.
func (ps *preparedEntries) withID(id uint64) *prepared {
	if i := slices.IndexFunc(ps.all, func(p *prepared) bool { return p.id == id }); i >= 0 {
		return ps.all[i]
	}
	return nil
}

// whole returns the data of an entry whose pieces have all arrived, or nil.
func (ps *preparedEntries) whole(id uint64) []byte {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := ps.withID(id); p != nil && p.logged == len(p.data) {
		return p.data
	}
	return nil
}

// dropUsed forgets the entries that neither the engine nor a peer needs any more. The caller holds mu.
func (ps *preparedEntries) dropUsed() {
	ps.all = slices.DeleteFunc(ps.all, func(p *prepared) bool { return p.state == piecesGone && len(p.holders) == 0 })
}

// addPrepared returns nil if no stream is free.
func (l *Log) addPrepared(id uint64, data []byte, unlogged int) *prepared {
	stream, ok := l.set.takePieceStream()
	if !ok {
		return nil
	}
	p := &prepared{id: id, data: data, unlogged: unlogged, stream: stream, usedAt: time.Now()}
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	l.prepared.all = append(l.prepared.all, p)
	return p
}

func (s *Set) takePieceStream() (stream uint16, ok bool) {
	for taken := s.pieceStreams.Load(); ^taken != 0; taken = s.pieceStreams.Load() {
		if free := bits.TrailingZeros64(^taken); s.pieceStreams.CompareAndSwap(taken, taken|1<<free) {
			return firstPieceStream + uint16(free), true
		}
	}
	return 0, false
}

// takePiece brings the piece of a question to the disk.
func (l *Log) takePiece(encoded []byte) error {
	in := codec.NewReader(encoded)
	id, size := in.Uvarint(), int(readAtMost(&in, maxEntry+maxEntryHead))
	unlogged, offset := int(readAtMost(&in, uint64(size))), int(readAtMost(&in, uint64(size)))
	piece := in.Rest()
	if in.Failed() || len(piece) == 0 || len(piece) > size-offset {
		return errMessage
	}
	if offset == 0 && budget.Poll(size) == nil {
		l.addPrepared(id, pieces.Grow(nil, size)[:size], unlogged)
	}
	l.prepared.mu.Lock()
	p := l.prepared.withID(id)
	isNext := p != nil && len(p.data) == size && p.logged == offset
	if l.prepared.mu.Unlock(); !isNext || !l.takeStream(p) {
		return errNotPrepared
	}
	return l.writePiece(p, offset+pieces.Copy(p.data[offset:], piece))
}

// logPiece brings the bytes of an entry to the disk, up to an offset.
func (l *Log) logPiece(p *prepared, end int) error {
	if !l.takeStream(p) {
		return errNotPrepared
	}
	return l.writePiece(p, end)
}

// takeStream reports whether the caller may write to the stream of an entry. It then has to call giveStream.
func (l *Log) takeStream(p *prepared) bool {
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	if p.state != piecesRest {
		return false
	}
	p.state = piecesWritten
	return true
}

// writePiece is logPiece for a caller that has the stream.
func (l *Log) writePiece(p *prepared, end int) error {
	b, from, count := l.o.DB.NewBatch(), max(p.logged, p.unlogged), p.count
	defer l.o.DB.ReleaseBatch(b)
	if p.logged == 0 { // its last user may have failed to empty it
		b.RestartStream(p.stream, 0)
	}
	if from < end {
		count++
		b.AppendEntry(p.stream, uint64(count), 0, p.data[from:end])
	}
	_, err := l.o.DB.Apply(b)
	if err == nil {
		err = l.o.DB.Commit()
	}
	l.prepared.mu.Lock()
	keeps := err == nil && p.state == piecesWritten
	if keeps {
		p.logged, p.count, p.state, p.usedAt = end, count, piecesRest, time.Now()
	}
	if l.prepared.mu.Unlock(); !keeps {
		l.dropPieces(p)
		return errors.Join(errNotPrepared, err)
	}
	return nil
}

// dropPieces empties and frees a stream that the caller has.
func (l *Log) dropPieces(p *prepared) {
	b := storage.Batch{Urgent: true}
	b.RestartStream(p.stream, 0)
	_, _ = l.o.DB.Apply(&b) // its next user tries again, and so does the next start
	l.freeStream(p)
}

// freeStream frees an empty stream that the caller has.
func (l *Log) freeStream(p *prepared) {
	l.set.pieceStreams.And(^(1 << (p.stream - firstPieceStream)))
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	p.state = piecesGone
	l.prepared.dropUsed()
}

// takePieces returns the prepared entry with which the engine can append an entry, and gives the caller its stream. Otherwise it returns nil.
func (l *Log) takePieces(e *raft.Entry) *prepared {
	if len(e.Data) < preparedFrom*l.o.Limits.Piece {
		return nil
	}
	l.prepared.mu.Lock()
	p := l.prepared.find(e.Data)
	fits := p != nil && p.logged == len(p.data) && p.unlogged == len(e.Data)-len(storedPart(e.Data))
	if l.prepared.mu.Unlock(); !fits || !l.takeStream(p) {
		return nil
	}
	return p
}

// dropPrepared drops the prepared entries that match. It may block.
func (l *Log) dropPrepared(matches func(*prepared) bool) {
	var taken []*prepared
	l.prepared.mu.Lock()
	for _, p := range l.prepared.all {
		if !matches(p) {
			continue
		}
		switch p.holders = nil; p.state {
		case piecesRest:
			p.state, taken = piecesDoomed, append(taken, p)
		case piecesWritten:
			p.state = piecesDoomed
		}
	}
	l.prepared.dropUsed()
	l.prepared.mu.Unlock()
	for _, p := range taken {
		l.dropPieces(p)
	}
}

func isUnused(p *prepared) bool { return time.Since(p.usedAt) > preparedFor }

// expirePrepared follows each tick.
func (l *Log) expirePrepared() {
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	if slices.ContainsFunc(l.prepared.all, func(p *prepared) bool { return isUnused(p) && (p.state == piecesRest || p.state == piecesGone) }) {
		l.o.Work.TryGo(func() { l.dropPrepared(isUnused) })
	}
}

// dropOldPieces empties the streams that an earlier process has left.
func dropOldPieces(db *storage.DB, streams map[uint16]storage.Stream) error {
	b := storage.Batch{Urgent: true}
	for id := uint16(firstPieceStream); id < firstPieceStream+64; id++ {
		if len(streams[id].Entries) > 0 {
			b.RestartStream(id, 0)
		}
	}
	_, err := db.Apply(&b)
	return err
}
