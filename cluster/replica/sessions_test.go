package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/calendar"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// sessions is a replica on an engine. Its keys lie in a few slots, and it acts as if all others were as full.
type sessions struct {
	*replica.Replica
	t       *testing.T
	disk    *vfs.Mem
	db      *storage.DB
	isLost  bool // no record can be read
	horizon hlc.Timestamp
	last    hlc.Timestamp
}

const sessionSlots, week = 32, 7 * 24 * time.Hour

var errLost = errors.New("the value is lost")

type lossyStore struct {
	engine.Store
	isLost *bool
}

func (l lossyStore) TryGet(dst, k []byte) (value []byte, found, ready bool, err error) {
	if *l.isLost {
		return nil, false, true, errLost
	}
	return l.Store.TryGet(dst, k)
}

func (lossyStore) GetRemaining(_, _ []byte) ([]byte, bool, error) { return nil, false, nil }

func withSessions(t *testing.T, test func(*sessions)) {
	synctest.Test(t, func(t *testing.T) {
		s := &sessions{t: t, disk: vfs.NewMem()}
		s.start()
		defer s.kill()
		test(s)
	})
}

func (s *sessions) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sessions) kill() {
	s.must(s.db.Sync())
	s.disk = s.disk.Clone()
	s.Close()
	s.must(s.db.Close())
}

func (s *sessions) open() {
	var err error
	s.db, err = storage.Open("/db", storage.Options{FS: s.disk, Heads: replica.Describer{}, MemtableSize: 8 << 20, CacheSize: 1 << 20})
	s.must(err)
	s.Replica = replica.New(lossyStore{engine.Store{DB: s.db}, &s.isLost}, replica.Options{Corrupt: func(err error) bool { return errors.Is(err, errLost) }})
	s.ActLarge()
	s.SetDeathHorizon(0, ring.Slots-1, s.horizon)
}

// start returns the number of slots that it has read.
func (s *sessions) start() int {
	s.open()
	return s.count(s.StartCount())
}

func (s *sessions) count(pending []ring.Slot, end func()) int {
	defer end()
	for _, slot := range pending {
		_, _, err := s.CountSlot(slot)
		s.must(err)
	}
	return len(pending)
}

// restart kills the replica for a time. Its start has to read a number of slots.
func (s *sessions) restart(after time.Duration, reads int) {
	s.t.Helper()
	s.kill()
	time.Sleep(after)
	if got := s.start(); got != reads {
		s.t.Errorf("the start reads %d slots, want %d", got, reads)
	}
}

// set writes some keys. A TTL of 0 is none.
func (s *sessions) set(db uint8, from, to, size int, ttl time.Duration) {
	value := vclock.Sibling{Kind: vclock.String, Value: make([]byte, size)}
	if ttl != 0 {
		value.Deadline = time.Now().Add(ttl).UnixMilli()
	}
	for i := from; i < to; i++ {
		name := fmt.Appendf(nil, "{%d}%d", i%sessionSlots, i)
		var o vclock.Object
		s.last = max(s.last+1, hlc.FromTime(time.Now()))
		_, err := o.Update(vclock.Dot{Node: 1, Time: s.last}, nil, value)
		s.must(err)
		s.must(s.Repair([]replica.Record{{Key: key.AppendUser(nil, uint64(ring.TokenOf(db, name)), db, name), Value: o.Append(nil)}}, s.last))
	}
}

func (s *sessions) has(db uint8, living, expiring int64) {
	s.t.Helper()
	s.Expire(time.Now(), func(ring.Slot, int64) {})
	if got, err := s.Count(s.t.Context(), db, 0, ring.Slots-1); got.Living != living || got.Expiring != expiring || err != nil {
		s.t.Errorf("database %d has %+v (%v), want %d keys and %d deadlines", db, got, err, living, expiring)
	}
}

func TestStartKnowsTheDeadlines(t *testing.T) {
	withSessions(t, func(s *sessions) {
		s.set(0, 0, 100, 1, 0)
		s.set(0, 50, 200, 1, time.Hour)
		s.must(s.db.Flush())
		s.set(0, 150, 300, 1, week)
		s.set(200, 0, 7, 1, week)
		s.restart(0, 0)
		s.has(0, 300, 250)
		s.restart(2*time.Hour, 0)
		s.has(0, 200, 150)
		s.set(0, 140, 160, 1, time.Second) // ten of them have expired
		s.has(0, 210, 160)
		s.restart(0, 0)
		time.Sleep(2 * time.Second)
		s.has(0, 190, 140)
		s.has(200, 7, 7)

		s.Flush(200, s.last)
		s.count(s.StartCount())
		s.has(200, 0, 0)
		s.has(0, 190, 140)
		s.restart(week, 0)
		s.has(0, 50, 0)
	})
}

func TestStartCountsARepairedKeyOnce(t *testing.T) {
	for repairs := 1; repairs <= 2; repairs++ {
		withSessions(t, func(s *sessions) {
			s.set(0, 0, 100, 1, 0)
			s.isLost = true
			for range repairs {
				s.set(0, 0, 1, 1, 0)
			}
			s.isLost = false
			s.restart(0, 1)
			s.has(0, 100, 0)
		})
	}
}

// The start falls into a row of many seconds, some of whose keys have expired.
func TestStartWithinAJoinedRow(t *testing.T) {
	withSessions(t, func(s *sessions) {
		const keys = 300 * sessionSlots
		for i := range keys {
			s.set(0, i, i+1, 1, time.Duration(i+1)*time.Second)
		}
		s.must(s.db.Flush())
		s.restart(keys/2*time.Second, 0)
		if got, _ := s.Count(s.t.Context(), 0, 0, ring.Slots-1); got.Living < keys/2 || got.Living > keys*53/100 {
			s.t.Errorf("%d of %d keys count after half of the time", got.Living, keys)
		}
		s.set(0, 0, keys, 1, 0)
		s.has(0, keys, 0)
	})
}

func TestKeysFromBeforeTheCalendarAreReadOnce(t *testing.T) {
	withSessions(t, func(s *sessions) {
		s.set(3, 0, 100, 1, time.Hour)
		s.set(3, 100, 110, 1, 0)
		for slot := range ring.Slots { // as a release without a calendar has left them
			s.must(engine.Store{DB: s.db}.Apply(&replica.Change{Tally: calendar.AppendClear(nil, slot)}))
		}
		s.set(3, 0, 40, 1, week)
		s.kill()
		s.open()
		pending, end := s.StartCount()
		s.count(pending[:5], func() {})
		if done, all := s.Counting(); done != 5 || all != sessionSlots {
			s.t.Errorf("%d of %d slots are counted", done, all)
		}
		if got := s.Estimate(ring.AllSlots())[3]; got.Living != 110 || got.Expiring != 100 {
			s.t.Errorf("the estimate is %+v", got)
		}
		s.set(3, 40, 80, 1, week)
		s.count(pending[5:], end)
		s.has(3, 110, 100)
		s.restart(2*time.Hour, 0)
		s.has(3, 90, 80)
	})
}

// expired returns how many keys a pass finds after a time, and the share of the data that it reads.
func (s *sessions) expired(after time.Duration, needsAll bool) (found int, share float64) {
	at, pass := hlc.FromTime(time.Now().Add(after)), s.BeginExpiredPass(needsAll)
	s.must(s.EachExpired(0, ring.Slots-1, at, at, &pass, func(keys []replica.Key) error {
		found += len(keys)
		return nil
	}))
	all, _ := s.Bytes(0, ring.Slots-1)
	return found, float64(pass.Read) / float64(all)
}

func TestScansFollowTheKeysThatAreDue(t *testing.T) {
	const keys, few, many = 400 * sessionSlots, sessionSlots, 200 * sessionSlots
	for _, restarts := range []bool{false, true} {
		withSessions(t, func(s *sessions) {
			s.set(0, 0, few, 60, time.Minute)
			s.set(0, few, many, 60, week)
			s.set(0, many, keys, 60, 0)
			if s.must(s.db.Flush()); restarts {
				s.restart(0, 0)
			}
			for after, want := range map[time.Duration]bool{time.Hour: false, 2 * week: true} {
				if s.IsWorthCollecting(0, ring.Slots-1, hlc.FromTime(time.Now().Add(after))) != want {
					s.t.Errorf("after %v, a collection pays: want %v", after, want)
				}
			}
			early, share := s.expired(time.Hour, false)
			if share > 0.1 {
				s.t.Errorf("a pass reads %.2f of the data for %d of %d keys", share, few, keys)
			}
			if rest, _ := s.expired(time.Hour, true); early+rest != few {
				s.t.Errorf("a node without space finds %d of %d keys", early+rest, few)
			}
			s.set(0, 0, 1, 200_000, time.Minute)
			if s.IsWorthCollecting(0, ring.Slots-1, hlc.FromTime(time.Now().Add(time.Hour))) {
				s.t.Error("one slot pays for the collection of all")
			}
			if found, _ := s.expired(time.Hour, false); found != 1 {
				s.t.Error("a long value stays")
			}
			if restarts {
				s.restart(0, 0)
			}
			if found, _ := s.expired(2*week, false); found < many*9/10 {
				s.t.Errorf("a pass finds %d of %d keys", found, many)
			}
		})
	}
}

func TestStartDoesNotCollectAgain(t *testing.T) {
	withSessions(t, func(s *sessions) {
		s.set(0, 0, 100, 1, -time.Hour) // they are dead only when the horizon has passed their writes
		s.horizon = hlc.FromTime(time.Now().Add(-time.Minute))
		s.restart(0, 0)
		_, err := s.Collect(0, ring.Slots-1, func(int) bool { s.t.Error("a slot is read"); return false })
		s.must(err)
		s.SetDeathHorizon(0, ring.Slots-1, s.last)
		if removed, err := s.Collect(0, ring.Slots-1, func(int) bool { return true }); removed != 100 {
			s.t.Errorf("the next horizon removes %d records: %v", removed, err)
		}
	})
}
