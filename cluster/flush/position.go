package flush

// Position is a place in the node's log that the disk must have before some output leaves.
type Position uint64

const (
	// All stands for all that the node has stored when the output is ready; see Flusher.Resolve. It is the zero Position,
	// so output waits unless its maker knows better.
	All Position = 0
	// None is the position before the first operation. Output with it waits for nothing.
	None Position = 1
)

// behind returns the position that follows the operation with a sequence number.
func behind(operation uint64) Position { return Position(operation) + None }

// operation reverses behind.
func (p Position) operation() uint64 { return uint64(p - None) }

// Later returns the position of output that needs both p and q.
func (p Position) Later(q Position) Position {
	if p == All || q == All {
		return All
	}
	return max(p, q)
}

// Now returns the position behind all that is stored, also with fsync=everysec.
func (f *Flusher) Now() Position {
	if f == nil {
		return None
	}
	return behind(f.log.Appended())
}

// Resolve replaces All by the position that the policy asks for.
func (f *Flusher) Resolve(p Position) Position {
	switch {
	case p != All:
		return p
	case f.IsAlways():
		return f.Now()
	}
	return None
}

// Of returns the position that a read of a token needs. It follows that read.
func (f *Flusher) Of(token uint64) Position {
	if !f.IsAlways() {
		return None
	}
	return behind(f.log.LastWrite(token))
}

// Has reports whether the disk has a position, which is not All.
func (f *Flusher) Has(p Position) bool { return p == None || p.operation() <= f.log.Durable() }

// Passed returns the position up to which messages need not be held.
func (f *Flusher) Passed() Position {
	if f == nil {
		return None
	}
	return max(behind(f.log.Durable()), Position(f.refused.Load()))
}

// HoldMessages makes all later messages wait for what is stored now. They keep their order meanwhile.
func (f *Flusher) HoldMessages() {
	if f != nil {
		raise(&f.floor, f.Now())
	}
}

// Floor returns the position for which HoldMessages lets each message wait.
func (f *Flusher) Floor() Position {
	if f == nil {
		return None
	}
	return max(Position(f.floor.Load()), None)
}
