package repository

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/backup"
)

// unsteady is a store that goes away for some time at one of its requests, and whose requests wait as those of S3 do.
type unsteady struct {
	*memory
	at, requests atomic.Int64
	awayFor      time.Duration
	until        atomic.Pointer[time.Time]
}

func (s *unsteady) await(ctx context.Context) error {
	if s.requests.Add(1) == s.at.Load() {
		s.until.Store(new(time.Now().Add(s.awayFor)))
	}
	return Retry(ctx, func() (bool, error) {
		if until := s.until.Load(); until != nil && time.Now().Before(*until) {
			return true, errGone
		}
		return false, ctx.Err()
	})
}

func (s *unsteady) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if err := s.await(ctx); err != nil {
		return err
	}
	return s.memory.Put(ctx, name, content, size)
}

func (s *unsteady) List(ctx context.Context, folder string, each func(Object)) error {
	if err := s.await(ctx); err != nil {
		return err
	}
	return s.memory.List(ctx, folder, each)
}

// The outage outlasts the lock, too.
func TestBackupWaitsOutFiveMinutesAtAnyStep(t *testing.T) {
	for _, awayFor := range []time.Duration{5 * time.Minute, time.Hour} {
		for step, reached := int64(1), true; reached; step++ {
			synctest.Test(t, func(t *testing.T) {
				store := &unsteady{memory: newMemory(), awayFor: awayFor}
				r, began := New(store), time.Now()
				var said atomic.Bool
				store.at.Store(step)
				l, err := r.Lock(WithPatience(t.Context(), func(error) { said.Store(true) }), "n1", "a backup")
				if err == nil {
					u := uploadOf(t, "ab")
					if err = r.Upload(l.Context(), u); err == nil {
						err = l.Commit(&Backup{Parts: []*backup.Manifest{u.Manifest}})
					}
					l.Release()
				}
				reached = store.until.Load() != nil
				if mustFail := reached && awayFor > Patience; (err != nil) != mustFail || said.Load() != reached || time.Since(began) > Patience+2*holdFor {
					t.Fatalf("away for %v at request %d: %v after %v, said %v", awayFor, step, err, time.Since(began), said.Load())
				} else if !mustFail && contents(t, New(store.memory)) != "ab" {
					t.Fatalf("at request %d: %q", step, store.names(""))
				}
			})
		}
	}
}

func TestOnlyPatientRequestsWaitLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if err := Retry(t.Context(), func() (bool, error) { return true, errGone }); !errors.Is(err, ErrAway) || time.Since(began) > 2*impatience {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// forgetful loses the first upload of each table.
type forgetful struct {
	*memory
	lost map[string]bool
}

func (s forgetful) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if strings.Contains(name, ".sst") && !s.lost[name] {
		s.lost[name] = true
		_, _ = io.CopyN(io.Discard, content, size/2)
		return ErrBeginAgain
	}
	return s.memory.Put(ctx, name, content, size)
}

func TestLostUploadBeginsAgain(t *testing.T) {
	r := New(forgetful{newMemory(), map[string]bool{}})
	if _, err := backUp(t, r, "", "ab"); err != nil || contents(t, r) != "ab" {
		t.Error(err)
	}
}

func TestArchivedFileIsSentAgain(t *testing.T) {
	for tier, isListed := range map[Tier]bool{MayBeArchived: true, Archived: false} {
		store := newMemory()
		r := New(store)
		_, err := backUp(t, r, "", "ab")
		must(t, err)
		name := store.names(filesFolder)[0]
		store.objects[name] = stored{content: store.objects[name].content, tier: tier}
		_, b, err := r.Choose(t.Context(), Choice{})
		if must(t, err); (r.Check(t.Context(), b) == nil) != isListed {
			t.Errorf("tier %d: the check says %v", tier, r.Check(t.Context(), b))
		}
		if sent, err := backUp(t, r, "", "ab"); err != nil || sent != 1 {
			t.Errorf("tier %d: %d tables are sent, %v", tier, sent, err)
		}
	}
}
