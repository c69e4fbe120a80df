package replog

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

// All later entries wait while a long one is copied, sent and flushed. So its run prepares it before it takes an index: the data goes to
// each replica and to its disk in pieces, between other work. The entry then travels as a reference, and each engine joins the pieces.
//
// The rules of the log know nothing of that. A replica that lacks the pieces drops the message, and gets the whole entry with the next one.
//
//	question   askPrepare ‖ partition (2, big endian) ‖ count ‖ further replicas ‖ piece; numbers are uvarints
//	piece      id ‖ size ‖ the bytes that no disk gets ‖ offset ‖ bytes
//	answer     those of the further replicas that have taken the piece from the receiver, so that it crosses to a data centre once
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
	done, running := make(chan int, len(peers)), 0
	for _, group := range l.byDistantCentre(peers) {
		if l.o.Work.TryGo(func() { done <- l.sendPieces(ctx, group, p) }) {
			running++
		}
	}
	for end := 0; end < len(p.data) && ctx.Err() == nil; {
		if end = min(end+l.o.Limits.Piece, len(p.data)); l.logPiece(p, end) != nil {
			break
		}
	}
	for lacking := (len(peers) + 1) / 2; running > 0; running-- {
		holders := <-done
		if lacking -= holders; lacking <= 0 && lacking+holders > 0 {
			grace := time.AfterFunc(time.Since(began)/2, cancel)
			defer grace.Stop()
		}
	}
}

// byDistantCentre returns the peers that can be reached. Those of another data centre form a group, and each other one is alone.
func (l *Log) byDistantCentre(peers []*peer) (groups [][]ring.NodeID) {
	centreOf := l.o.Transport.DistantCentre
	for _, p := range peers {
		i := slices.IndexFunc(groups, func(g []ring.NodeID) bool { return centreOf(p.id) != "" && centreOf(g[0]) == centreOf(p.id) })
		switch {
		case !l.o.Transport.Reaches(p.id):
		case i < 0:
			groups = append(groups, []ring.NodeID{p.id})
		default:
			groups[i] = append(groups[i], p.id)
		}
	}
	return groups
}

// sendPieces brings a prepared entry to some peers by way of the first, and returns how many have it.
func (l *Log) sendPieces(ctx context.Context, to []ring.NodeID, p *prepared) (holders int) {
	offset, question := 0, []byte(nil)
	for piece := range slices.Chunk(p.data, l.o.Limits.Piece) {
		question = appendNodes(append(question[:0], l.question(askPrepare)...), to[1:])
		question = appendNumbers(question, p.id, uint64(len(p.data)), uint64(p.unlogged), uint64(offset))
		question, offset = append(question, piece...), offset+len(piece)
		asking, cancel := context.WithTimeout(ctx, pieceWithin)
		answer, err := l.o.Stores.Ask(asking, to[0], question)
		if cancel(); err != nil {
			return 0
		}
		to = append(to[:1], readNodes(new(codec.NewReader(answer)))...)
		l.notePrepared(p, to, offset == len(p.data))
	}
	return len(to)
}

func appendNodes(dst []byte, ids []ring.NodeID) []byte {
	dst = appendNumbers(dst, uint64(len(ids)))
	for _, id := range ids {
		dst = appendNumbers(dst, uint64(id))
	}
	return dst
}

func readNodes(in *codec.Reader) (ids []ring.NodeID) {
	for range readAtMost(in, ring.MaxReplicas) {
		ids = append(ids, ring.NodeID(in.Uvarint()))
	}
	return ids
}

// servePiece answers askPrepare.
func (l *Log) servePiece(ctx context.Context, in *codec.Reader) (answer []byte, err error) {
	further, piece := readNodes(in), in.Rest()
	if in.Failed() {
		return nil, errMessage
	}
	ctx, cancel := context.WithTimeout(ctx, pieceWithin/2) // the leader still waits for the answer then
	defer cancel()
	var asks sync.WaitGroup
	if len(further) > 0 {
		question := append(appendNodes(l.question(askPrepare), nil), piece...)
		for i, to := range further {
			asks.Go(func() {
				if _, err := l.o.Stores.Ask(ctx, to, question); err != nil {
					further[i] = 0
				}
			})
		}
	}
	err = l.takePiece(piece)
	asks.Wait()
	return appendNodes(nil, slices.DeleteFunc(further, func(id ring.NodeID) bool { return id == 0 })), err
}

// notePrepared follows each piece that some peers have taken.
func (l *Log) notePrepared(p *prepared, at []ring.NodeID, isLast bool) {
	l.prepared.mu.Lock()
	defer l.prepared.mu.Unlock()
	if p.usedAt = time.Now(); isLast {
		p.holders = append(p.holders, at...)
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
