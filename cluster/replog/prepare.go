package replog

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

// All later entries wait while a long one is copied, sent and flushed. So its run prepares it before it takes an index: the data goes to
// each replica and to its disk in pieces, between other work. The entry then travels as a reference, and each engine joins the pieces.
//
// The rules of the log know nothing of that. A replica that lacks the pieces drops the message, and gets the whole entry with the next one.
//
//	question   askPrepare ‖ partition (2, big endian) ‖ id ‖ size ‖ the bytes that no disk gets ‖ offset ‖ bytes; numbers are uvarints
//	reference  formPrepared ‖ id (8, big endian), in place of the data of an entry

const (
	// preparedFrom is the number of pieces from which an entry is prepared.
	preparedFrom = 4
	// pieceWithin bounds the way of one piece to a disk.
	pieceWithin = 5 * time.Second
)

// Prepare comes before ProposeSigned with the same arguments, if the run may block. It returns when a majority has a long entry and
// the others have had some more time, or when that has failed.
func (r *Run) Prepare(s *Signatures, payload []byte) {
	l, e := r.log, r.entry(s, payload, 0)
	if r.prepared = nil; e.size() < preparedFrom*l.o.Limits.Piece || l.reserve(e.size()) != nil {
		return
	}
	r.prepared = e.append(nil)
	p := l.addPrepared(max(rand.Uint64(), 1), r.prepared, len(r.prepared)-len(storedPart(r.prepared)))
	if p == nil {
		return
	}
	ctx, cancel := context.WithCancel(l.o.Work.Context())
	defer cancel()
	peers, began := l.named(), time.Now()
	done, running := make(chan bool, len(peers)), 0
	for _, to := range peers {
		if l.o.Transport.Reaches(to.id) && l.o.Work.TryGo(func() { done <- l.sendPieces(ctx, to.id, p) }) {
			running++
		}
	}
	for end := 0; end < len(p.data) && ctx.Err() == nil; {
		if end = min(end+l.o.Limits.Piece, len(p.data)); l.logPiece(p, end) != nil {
			break
		}
	}
	for lacking := (len(peers) + 1) / 2; running > 0; running-- {
		if isDone := <-done; !isDone {
			continue
		}
		if lacking--; lacking == 0 {
			grace := time.AfterFunc(time.Since(began)/2, cancel)
			defer grace.Stop()
		}
	}
}

// sendPieces brings a prepared entry to a peer, and reports whether it has.
func (l *Log) sendPieces(ctx context.Context, to ring.NodeID, p *prepared) bool {
	offset, question := 0, []byte(nil)
	for piece := range slices.Chunk(p.data, l.o.Limits.Piece) {
		question = appendNumbers(append(question[:0], l.question(askPrepare)...), p.id, uint64(len(p.data)), uint64(p.unlogged), uint64(offset))
		question, offset = append(question, piece...), offset+len(piece)
		asking, cancel := context.WithTimeout(ctx, pieceWithin)
		_, err := l.o.Stores.Ask(asking, to, question)
		if cancel(); err != nil {
			return false
		}
		l.notePrepared(p, to, offset == len(p.data))
	}
	return true
}

// notePrepared follows each piece that a peer has taken.
func (l *Log) notePrepared(p *prepared, at ring.NodeID, isLast bool) {
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	if p.usedAt = time.Now(); isLast {
		p.holders = append(p.holders, at)
	}
}

// withReferences returns a message whose prepared entries are references. Each is sent so only once to a peer, which may have lost it.
func (l *Log) withReferences(to ring.NodeID, m *raft.Message) *raft.Message {
	short := *m
	short.Entries = slices.Clone(m.Entries)
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	for i := range short.Entries {
		e := &short.Entries[i]
		if p := l.prepared.find(e.Data); p != nil && slices.Contains(p.holders, to) {
			p.holders = slices.DeleteFunc(p.holders, func(id ring.NodeID) bool { return id == to })
			e.Data = binary.BigEndian.AppendUint64([]byte{formPrepared}, p.id)
		}
	}
	l.prepared.dropUsed()
	return &short
}

func isReference(data []byte) bool { return len(data) == 1+8 && data[0] == formPrepared }

// resolve gives the references of a message their data, and reports whether this replica has all of that.
func (l *Log) resolve(m *raft.Message) bool {
	for i := range m.Entries {
		e := &m.Entries[i]
		if !isReference(e.Data) {
			continue
		}
		if e.Data = l.prepared.whole(binary.BigEndian.Uint64(e.Data[1:])); e.Data == nil {
			return false
		}
		if _, err := parseEntry(e, e.Data); err != nil {
			return false
		}
	}
	return true
}
