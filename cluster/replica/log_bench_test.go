package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/tests/need"
)

// setsInTurn is the number of SETs that share a write of the log, as pipelines do.
const setsInTurn = 200

// setter runs SETs of 100 bytes. It allocates nothing after its first turns.
type setter struct {
	testing.TB
	*replica.Replica
	db  *storage.DB
	log *replica.Log // nil for direct stores

	keys  []replica.Key
	sets  int
	value []byte
	done  chan error

	payloads []byte // of entries
	entries  []replica.Entry
	last     uint64
	batch    storage.Batch
}

func newSetter(t testing.TB, isLogged bool, keys int) *setter {
	db, err := storage.Open(t.TempDir(), storage.Options{Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	s := &setter{TB: t, Replica: replica.New(engine.Store{DB: db}, replica.Options{}), db: db, value: bytes.Repeat([]byte("v"), 100)}
	s.done = make(chan error, 1)
	t.Cleanup(func() { s.Close(); s.must(db.Close()) })
	if isLogged {
		s.log = replica.NewLog(s.Replica, replica.LogOptions{})
	}
	for i := range keys {
		s.keys = append(s.keys, keyIn(0, fmt.Sprintf("key:%012d", i)))
	}
	return s
}

func (s *setter) Key() replica.Key  { return s.keys[s.sets%len(s.keys)] }
func (s *setter) Keep()             {}
func (s *setter) MayReplace() bool  { return true }
func (s *setter) Log() *replica.Log { return s.log }

func (s *setter) Done(err error) { s.done <- err }

func (s *setter) must(err error) {
	if err != nil {
		s.Fatal(err)
	}
}

func (s *setter) Apply(scratch *replica.Scratch) ([]byte, error) {
	o := &scratch.Object
	_, err := o.Update(vclock.Dot{Node: 1, Time: hlc.Timestamp(1<<60 + s.sets)}, nil, vclock.Sibling{Kind: vclock.String, Value: s.value})
	o.Term = 1
	scratch.Buf = o.Append(scratch.Buf[:0])
	return scratch.Buf, err
}

func (s *setter) Propose(payload []byte) (uint64, error) {
	s.last++
	s.payloads = append(s.payloads, payload...)
	s.entries = append(s.entries, replica.Entry{Index: s.last, Payload: s.payloads[len(s.payloads)-len(payload):]})
	return s.last, nil
}

// run runs the SETs of a turn.
func (s *setter) run() {
	s.payloads, s.entries = s.payloads[:0], s.entries[:0]
	for range setsInTurn {
		s.Do(s)
		s.must(<-s.done)
		s.sets++
	}
}

// endTurn appends entries to the stream, writes the log, and applies them.
func (s *setter) endTurn(entries []replica.Entry) {
	s.batch.Reset()
	for _, e := range entries {
		s.batch.AppendEntry(0, e.Index, 1, e.Payload)
	}
	_, err := s.db.Apply(&s.batch)
	s.must(err)
	if s.must(s.db.Commit()); s.log != nil {
		_, err = s.log.Apply(entries)
		s.must(err)
	}
}

// BenchmarkSet measures a SET with the engine. The leader runs, appends and applies it. A
// follower appends and applies it: an equal one on its proof, and a differing one by a merge.
func BenchmarkSet(b *testing.B) {
	const keys = 10_000
	each := func(b *testing.B, turn func()) {
		b.ReportAllocs()
		b.ResetTimer()
		for range (b.N + setsInTurn - 1) / setsInTurn {
			turn()
		}
	}
	for _, role := range []string{"direct", "leader"} {
		b.Run(role, func(b *testing.B) {
			s := newSetter(b, role == "leader", keys)
			each(b, func() { s.run(); s.endTurn(s.entries) })
		})
	}
	for _, role := range []string{"follower", "differing_follower"} {
		b.Run(role, func(b *testing.B) {
			leader, follower := newSetter(b, true, keys), newSetter(b, true, 0)
			for _, k := range leader.keys {
				if k.DB = key.Sloppy; role == "differing_follower" {
					follower.must(engine.Store{DB: follower.db}.Set(engineKey(k), []byte("in the same leaf"), uint64(k.Token)))
				}
			}
			var turns [][]replica.Entry
			for leader.sets < b.N {
				leader.payloads, leader.entries = nil, nil
				leader.run()
				leader.endTurn(leader.entries)
				turns = append(turns, leader.entries)
			}
			each(b, func() { follower.endTurn(turns[0]); turns = turns[1:] })
		})
	}
}

// streamless applies entries that no stream has, so the engine makes no copies of them.
type streamless struct{ engine.Store }

func (s streamless) ApplyEntries(_ uint16, _ uint64, first *replica.Change) error {
	for c := first; c != nil; c = c.Next {
		c.Entry = 0
	}
	return s.Apply(first)
}

func TestLoggedSetsAllocateNothingForEachEntry(t *testing.T) {
	need.Long(t)
	need.NoRace(t) // its pools drop a part of what they get
	leader, follower := newSetter(t, true, 50), newSetter(t, true, 0)
	for _, s := range []*setter{leader, follower} {
		s.Close()
		s.Replica = replica.New(streamless{engine.Store{DB: s.db}}, replica.Options{})
		s.log = replica.NewLog(s.Replica, replica.LogOptions{})
	}
	turn := func() {
		leader.run()
		for _, s := range []*setter{leader, follower} {
			_, err := s.log.Apply(leader.entries)
			s.must(errors.Join(err, s.db.Commit()))
		}
	}
	if allocations := testing.AllocsPerRun(20, turn); allocations > setsInTurn/10 {
		t.Errorf("%d SETs take %v allocations", setsInTurn, allocations)
	}
}
