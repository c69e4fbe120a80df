package job

import (
	"context"
	"fmt"
	"sync"

	"kvstore/cluster/backup"
)

// piecesAhead is the number of reads of staged backups that are under way at once. With one, each piece would
// cost a round trip.
const piecesAhead = 8

// piece is the answer to one read.
type piece struct {
	bytes []byte
	err   error
}

// pieceReader reads the files of all parts as one stream, in the order of their manifests.
type pieceReader struct {
	ctx   context.Context
	asked chan chan piece
	piece
}

// readAhead begins to ask for the files of the parts. Its goroutines join helpers, and end with ctx.
func (r *backupReader) readAhead(ctx context.Context, helpers *sync.WaitGroup, parts []*backup.Manifest) *pieceReader {
	p := &pieceReader{ctx: ctx, asked: make(chan chan piece, piecesAhead-1)}
	helpers.Go(func() {
		for i, m := range parts {
			for _, f := range m.Files {
				for offset := int64(0); offset < f.Size; offset += stagedPiece {
					answer := make(chan piece, 1)
					select {
					case p.asked <- answer:
					case <-ctx.Done():
						return
					}
					helpers.Go(func() {
						bytes, err := r.ask(ctx, r.nodes[i], stagedRequest{Step: "read", File: f.Name, Offset: offset})
						if err == nil && int64(len(bytes)) != min(stagedPiece, f.Size-offset) {
							bytes, err = nil, fmt.Errorf("the backup's file %s has changed its size", f.Name)
						}
						answer <- piece{bytes, err}
					})
				}
			}
		}
	})
	return p
}

func (p *pieceReader) Read(into []byte) (int, error) {
	if len(p.bytes) == 0 && p.err == nil {
		select {
		case answer := <-p.asked:
			p.piece = <-answer
		case <-p.ctx.Done():
			return 0, p.ctx.Err()
		}
	}
	if p.err != nil {
		return 0, p.err
	}
	n := copy(into, p.bytes)
	p.bytes = p.bytes[n:]
	return n, nil
}
