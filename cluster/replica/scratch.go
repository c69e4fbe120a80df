package replica

import (
	"kvstore/cluster/vclock"
	"kvstore/storage/recycle"
)

// Scratch is the working memory of one operation. It is reused, so no part of it may be retained.
type Scratch struct {
	Object vclock.Object // the key's object, empty when nothing is stored
	Found  bool          // a record is stored, even if only that of a deleted key
	Buf    []byte        // memory for an encoding
	// Merging is set for a task. The scratches of a Group need it only for a merge, and strings can share it.
	*Merging

	// Apply sets these to do more than replace the record.
	Beside  []Record // stored in the same batch
	Remove  bool     // remove the record, whatever Apply returns
	Frees   bool     // see Change.Frees
	Borrows bool     // see Change.Borrows
	// InOrder says that the partition's first replica has the object, and sends it to all others in
	// order. Leaving it false is always safe, but makes reads slower; see OnBypass.
	InOrder bool
	// ProofTo, unless nil, is a list to which the proof of the write is appended; see proof.go.
	ProofTo *[]byte

	key     []byte
	stored  []byte
	raw     []byte // the record as stored, even if it counts as absent
	pending uint64 // see Pending
	// isOutline says that only the head was read, which before has. raw and stored are empty then.
	isOutline bool

	transition
	collectionUse
	work     *workspace // nil before the first collection
	snapshot Snapshot   // of a View; else nil
	tallied  []byte     // memory of replace
	proof    []byte     // memory for that of a logged write
}

// transition is what Replica.account needs to know of a write.
type transition struct {
	// Reported says that the soft primary reports the write to caches; see Observer. Apply sets it.
	Reported      bool
	isProved      bool   // before comes from a proof, and the record was not loaded
	isRepair      bool   // the record could not be read, and before describes what was salvaged
	expiry        expiry // of the record as it is counted
	before, after Head   // of the loaded record and of its successor; see replace
}

// Merging is the memory of a merge.
type Merging struct {
	Other  vclock.Object // for an object to merge
	Merged vclock.Object // for the result
}

// Stored returns the record as it was read. It is empty when nothing is stored, when a flush
// covers a part of it, or when Object is an outline.
func (s *Scratch) Stored() []byte { return s.stored }

// IsProved reports whether the key was not loaded, because the object of a Prover replaces all of its record. Object is
// empty then. Apply must return that object, or an error.
func (s *Scratch) IsProved() bool { return s.isProved }

// Pending returns the index of the entry in the overlay from which the key was loaded, or 0 if it comes from the store.
// Whatever tells of the object has to wait until that entry is committed.
func (s *Scratch) Pending() uint64 { return s.pending }

// maxKept bounds the buffers that a scratch keeps between uses.
const maxKept = 64 << 10

func (r *Replica) borrow() *Scratch { return r.scratch.Get().(*Scratch) }

func (r *Replica) giveBack(s *Scratch) {
	if s.Oversized() {
		s.Recycle()
		s.Merging = new(Merging)
	}
	r.scratch.Put(s)
}

// Recycle ends a use of the scratch, and passes its larger buffers on to others.
func (s *Scratch) Recycle() {
	isOversized := s.Oversized() // its objects would keep that memory
	if s.stored = recycle.Release(s.stored); isOversized {
		recycle.Release(s.Buf)
		*s = Scratch{}
	}
}
