package offline

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"kvstore/storage"
	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
)

// logState is the result of reading a log.
type logState struct {
	number  uint64
	size    int64
	records int
	ops     uint64
	// first and last are the sequence numbers of its first and last operation, or 0 if it has none.
	first, last uint64
	damage      []*corrupt.Error
	// torn is set if the log ends in a torn tail, as a crash leaves it, and not in damage.
	torn *corrupt.Error
	// followsGap is set if a crash has cost the end of the previous log. This log is then torn as a whole.
	followsGap bool
	// newer is set if a newer release wrote a part of the log.
	newer *corrupt.NewerError
	// usesStreams is set if an operation changes a stream or refers to an entry. streams is their state before the log.
	usesStreams bool
	streams     *wal.Streams
}

// logScan reads the logs in the same way as recovery, but continues after damage.
type logScan struct {
	dir *directory
	// last is the last operation in the tables, or read from the logs so far.
	last uint64
	// synced is the last operation that is known to have been durable.
	synced uint64
	// lenient accepts operations that the tables already have. They are expected after the loss of
	// a manifest, and damage otherwise.
	lenient bool
	states  []logState
	bases   wal.Bases // of the log that is being read
	streams *wal.Streams
}

var errStop = errors.New("stop")

// run reads the logs from number first on, the one that the manifest names.
func (s *logScan) run(first uint64) error {
	synced, err := manifest.ReadSynced(s.dir.fs, s.dir.path)
	if err != nil {
		return err
	}
	s.synced = synced.Seq
	numbers := s.dir.files.Logs
	for len(numbers) > 0 && numbers[0] < first {
		numbers = numbers[1:]
	}
	if first != 0 && (len(numbers) == 0 || numbers[0] != first) {
		name := s.dir.name(storage.LogName(first))
		s.states = append(s.states, logState{number: first, damage: []*corrupt.Error{corrupt.New(name, 0, "the log is missing")}})
	}
	for i, n := range numbers {
		if err := s.log(n, numbers[i+1:]); err != nil {
			return err
		}
		last := &s.states[len(s.states)-1]
		if last.followsGap {
			return nil // recovery ignores the later operations, because none of them was durable
		}
		if last.newer != nil {
			return nil // the expected content after an unknown format is unknown
		}
	}
	s.checkEnd()
	return nil
}

// checkEnd finds durable operations that are missing behind the last record, unless damage explains them.
func (s *logScan) checkEnd() {
	if s.last >= s.synced || len(s.states) == 0 {
		return
	}
	i := len(s.states) - 1
	for i > 0 && s.states[i].records+len(s.states[i].damage) == 0 {
		i--
	}
	if l := &s.states[i]; len(l.damage) == 0 {
		name := s.dir.name(storage.LogName(l.number))
		l.damage = append(l.damage, corrupt.New(name, l.size, "the operations from %d to %d are missing", s.last+1, s.synced))
	}
}

func (s *logScan) log(number uint64, later []uint64) error {
	name := s.dir.name(storage.LogName(number))
	info, err := s.dir.fs.Stat(name)
	if err != nil {
		return err
	}
	l := logState{number: number, size: info.Size, streams: s.streams.Clone()}
	s.bases = wal.Bases{}
	err = wal.Salvage(s.dir.fs, name, number, func(p *wal.Piece) error {
		if p.Damage != nil {
			return s.damage(&l, p)
		}
		return s.record(&l, p, later)
	})
	if newer, ok := newerOf(err); ok {
		l.newer, err = newer, nil
	}
	s.states = append(s.states, l)
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

func (s *logScan) damage(l *logState, p *wal.Piece) error {
	if p.Offset >= wal.HeaderSize && p.Tail.Torn(s.last, s.synced) {
		l.torn = p.Damage
		return errStop
	}
	l.damage = append(l.damage, p.Damage)
	return nil
}

func (s *logScan) record(l *logState, p *wal.Piece, later []uint64) error {
	name := s.dir.name(storage.LogName(l.number))
	r := &p.Record
	if err := wal.CheckOps(r, name, p.Offset); corrupt.IsNewer(err) {
		return err
	}
	n, whole := countOps(r.Payload)
	switch {
	case !whole || n == 0:
		l.damage = append(l.damage, corrupt.New(name, p.Offset, "the record holds no operations that decode"))
		return nil
	case r.First <= s.last && !s.lenient:
		l.damage = append(l.damage, corrupt.New(name, p.Offset, "the record begins with operation %d, expected %d", r.First, s.last+1))
	case r.First > s.last+1 && p.Offset == wal.HeaderSize:
		durable, err := s.laterDurable(append([]uint64{l.number}, later...))
		if err != nil {
			return err
		}
		missing := corrupt.New(name, p.Offset, "the operations from %d to %d before it are missing", s.last+1, r.First-1)
		if (wal.Tail{Unfinished: true, Durable: durable}).Torn(s.last, s.synced) {
			l.torn, l.followsGap = missing, true
			return errStop
		}
		l.damage = append(l.damage, missing)
	case r.First > s.last+1 && len(l.damage) == 0:
		l.damage = append(l.damage, corrupt.New(name, p.Offset, "the operations from %d to %d before it are missing", s.last+1, r.First-1))
	}
	if err := s.checkPatches(r.Payload); err != nil && len(l.damage) == 0 { // after damage, bases are missing
		l.damage = append(l.damage, corrupt.New(name, p.Offset, "%v", err))
	}
	if err := s.checkStreams(l, r.Payload); err != nil && s.knowsStreams(l) {
		l.damage = append(l.damage, corrupt.New(name, p.Offset, "%v", err))
	}
	if l.first == 0 {
		l.first = r.First
	}
	l.records++
	l.ops += n
	l.last = r.First + n - 1
	s.last = max(s.last, l.last)
	return nil
}

// checkPatches applies the patches of a record whose operations decode.
func (s *logScan) checkPatches(payload []byte) (failed error) {
	for len(payload) > 0 {
		var op wal.Op
		op, payload, _ = wal.NextOp(payload)
		_, err := s.bases.Apply(op)
		failed = cmp.Or(failed, err)
	}
	return failed
}

// checkStreams does the operations on streams of a record whose operations decode, and finds the values of its sets.
func (s *logScan) checkStreams(l *logState, payload []byte) (failed error) {
	for len(payload) > 0 {
		var op wal.Op
		var err error
		switch op, payload, _ = wal.NextOp(payload); {
		case op.IsOnStream():
			err = s.streams.Apply(op)
		case op.IsSetFrom():
			_, err = s.streams.Resolve(op)
		default:
			continue
		}
		l.usesStreams, failed = true, cmp.Or(failed, err)
	}
	return failed
}

// knowsStreams reports whether the scan has seen all that has changed the streams. Unlike the bases of patches,
// they outlast a log.
func (s *logScan) knowsStreams(current *logState) bool {
	isDamaged := func(l logState) bool { return len(l.damage) > 0 }
	return !s.lenient && !isDamaged(*current) && !slices.ContainsFunc(s.states, isDamaged)
}

// laterDurable returns the largest durable field of the records in some logs.
func (s *logScan) laterDurable(later []uint64) (durable uint64, err error) {
	for _, n := range later {
		l, err := wal.Open(s.dir.fs, s.dir.name(storage.LogName(n)))
		if _, damaged := damageOf(err); damaged {
			continue
		}
		if err != nil {
			return 0, err
		}
		for {
			r, err := l.Next()
			if err != nil {
				// This is the end of the log, or damage. Records after damage prove nothing.
				break
			}
			durable = max(durable, r.Durable)
		}
		if err := l.Close(); err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
	}
	return durable, nil
}

// countOps returns the number of operations in a record. whole is false if they do not decode.
func countOps(payload []byte) (n uint64, whole bool) {
	for len(payload) > 0 {
		_, rest, ok := wal.NextOp(payload)
		if !ok {
			return n, false
		}
		n++
		payload = rest
	}
	return n, true
}

// beforeFirst returns the sequence number before the first operation of any log, or 0 if there is
// none.
func beforeFirst(d *directory) uint64 {
	for _, n := range d.files.Logs {
		first := uint64(0)
		_ = wal.Salvage(d.fs, d.name(storage.LogName(n)), n, func(p *wal.Piece) error {
			if p.Damage != nil {
				return nil
			}
			first = p.Record.First
			return errStop
		}) // the following scan reports unreadable parts
		if first > 0 {
			return first - 1
		}
	}
	return 0
}
