package storage

import (
	"sync"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
)

const (
	// partSize is the approximate number of record bytes in one part. partsAhead is the number of
	// parts that may wait for the replay. Together they take far less memory than the memtables.
	partSize   = 1 << 20
	partsAhead = 4
)

// readAhead reads and verifies the records of the logs while the replay inserts earlier ones.
type readAhead struct {
	db *DB
	// parts receives the parts from the reading goroutine. It closes the channel after the last
	// log, or after one that it cannot open.
	parts chan logPart
	// spare holds the buffers of finished parts for reuse.
	spare chan []byte
	// quit is closed by stop.
	quit chan struct{}
	wg   sync.WaitGroup
	// logs holds the open logs. The reading goroutine owns it, and stop after that goroutine has
	// ended.
	logs []*wal.Reader
}

// logPart is a sequence of consecutive records of one log.
type logPart struct {
	number uint64
	// log is nil if the log could not be opened. If end is neither nil nor io.EOF, the reading
	// goroutine no longer uses log.
	log *wal.Reader
	// records have their payloads in buffer. Record i begins at offsets[i].
	records []wal.Record
	offsets []int64
	buffer  []byte
	// bytes is the size of the part in the file. end is nil if the log may have more records, and
	// otherwise the reason why the part is the last one.
	bytes int64
	end   error
}

// readAhead starts the reading goroutine.
func (d *DB) readAhead(numbers []uint64) *readAhead {
	a := &readAhead{db: d, parts: make(chan logPart, partsAhead), spare: make(chan []byte, partsAhead+2), quit: make(chan struct{})}
	a.wg.Go(func() {
		defer close(a.parts)
		for _, n := range numbers {
			if !a.readLog(n) {
				return
			}
		}
	})
	return a
}

// stop ends the reading goroutine and closes the logs.
func (a *readAhead) stop() {
	close(a.quit)
	a.wg.Wait()
	for _, l := range a.logs {
		l.Close()
	}
}

// done returns a part's buffer for reuse.
func (a *readAhead) done(part logPart) {
	select {
	case a.spare <- part.buffer[:0]:
	default:
	}
}

// readLog reads one log to its end. It returns false if no later log may be read.
func (a *readAhead) readLog(number uint64) bool {
	name := a.db.name(logName(number))
	l, err := wal.Open(a.db.fs, name)
	if err != nil {
		a.send(logPart{number: number, end: err})
		return false
	}
	a.logs = append(a.logs, l)
	if l.Number() != number && l.Number() != 0 {
		a.send(logPart{number: number, end: corrupt.New(name, 0, "this is log %d", l.Number())})
		return false
	}
	for {
		part := logPart{number: number, log: l}
		select {
		case part.buffer = <-a.spare:
		default:
		}
		part.fill()
		if !a.send(part) {
			return false
		}
		if part.end != nil {
			return true
		}
	}
}

// send passes a part to the replay. It returns false if the replay has stopped.
func (a *readAhead) send(part logPart) bool {
	select {
	case a.parts <- part:
		return true
	case <-a.quit:
		return false
	}
}

// fill reads records up to partSize or to the end of the log.
func (p *logPart) fill() {
	began := p.log.Offset()
	for p.end == nil && len(p.buffer) < partSize {
		at := p.log.Offset()
		record, err := p.log.Next()
		if err != nil {
			p.end = err
			break
		}
		p.buffer = append(p.buffer, record.Payload...)
		p.records = append(p.records, record)
		p.offsets = append(p.offsets, at)
	}
	// The payloads are set only now, because append may have moved the buffer.
	rest := p.buffer
	for i := range p.records {
		n := len(p.records[i].Payload)
		p.records[i].Payload, rest = rest[:n:n], rest[n:]
	}
	p.bytes = p.log.Offset() - began
}
