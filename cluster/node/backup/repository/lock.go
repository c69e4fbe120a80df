package repository

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
	"unicode"
)

const (
	// renewEvery is the time between two writes of a lock.
	renewEvery = 10 * time.Second
	// holdFor is how long after the begin of its last write the holder trusts a lock.
	holdFor = 40 * time.Second
	// staleAfter is the age from which others delete a lock. The difference to holdFor is for requests of the
	// former holder that are still under way.
	staleAfter = time.Minute
	// lockAttempts and lockJitter let one of two processes win that begin at the same moment.
	lockAttempts, lockJitter = 4, 200 * time.Millisecond
	// releaseWithin bounds the deletion of a lock, which otherwise becomes stale.
	releaseWithin = 5 * time.Second
	// maxPurpose bounds the content of a lock.
	maxPurpose = 200
)

var (
	// ErrLocked says that another process holds the lock.
	ErrLocked = errors.New("the repository is in use")
	// ErrLockLost says that a lock was deleted, or could not be renewed in time.
	ErrLockLost = errors.New("the lock of the repository is lost")
)

// Lock is the exclusive right to change a repository.
//
// A process writes an object of its own and then lists those of all. It holds the lock if it finds no other
// fresh one. Of two processes at least one sees the other, so the store needs no conditional writes. Ages
// are differences of the store's times, so the clocks of the machines do not matter.
type Lock struct {
	r       *Repository
	name    string
	purpose string
	ctx     context.Context
	end     context.CancelCauseFunc
	renewer sync.WaitGroup

	mu      sync.Mutex
	expiry  *time.Timer // guarded by mu; ends ctx
	expires time.Time   // guarded by mu
}

// Lock takes the lock. holder is a name that no other living process uses. A process that follows a dead one
// under its name gets the lock at once. purpose tells others what they wait for.
func (r *Repository) Lock(ctx context.Context, holder, purpose string) (*Lock, error) {
	l := &Lock{r: r, name: lockName(holder), purpose: purpose}
	l.ctx, l.end = context.WithCancelCause(ctx)
	l.expires = time.Now().Add(holdFor)
	l.expiry = time.AfterFunc(holdFor, func() { l.end(fmt.Errorf("%w: the store has taken no write for %v", ErrLockLost, holdFor)) })
	err := l.try()
	for attempt := 1; errors.Is(err, ErrLocked) && attempt < lockAttempts; attempt++ {
		l.delete()
		time.Sleep(rand.N(lockJitter))
		err = l.try()
	}
	if err != nil {
		err = l.Explain(err)
		l.Release()
		return nil, err
	}
	l.renewer.Go(l.keep)
	return l, nil
}

func (l *Lock) try() error {
	if err := l.write(); err != nil {
		return err
	}
	own, others, err := l.r.locks(l.ctx, l.name)
	if err != nil {
		return err
	}
	for _, o := range others {
		if age := max(own.Modified.Sub(o.Modified), 0); age < staleAfter {
			return fmt.Errorf("%w by %s; if that process is dead, its lock ends in %v", ErrLocked, l.r.purposeOf(l.ctx, o), (staleAfter - age).Round(time.Second))
		}
		if err := l.r.store.Delete(l.ctx, o.Name); err != nil {
			return err
		}
	}
	return nil
}

// locks lists the locks. It returns ErrLockLost if the one with a name is missing.
func (r *Repository) locks(ctx context.Context, name string) (own Object, others []Object, err error) {
	err = r.store.List(ctx, locksFolder, func(o Object) {
		if o.Name == name {
			own = o
		} else if strings.HasSuffix(o.Name, lockSuffix) {
			others = append(others, o)
		}
	})
	if err == nil && own.Name == "" {
		err = fmt.Errorf("%w: %s is gone", ErrLockLost, name)
	}
	return own, others, err
}

func (r *Repository) purposeOf(ctx context.Context, o Object) string {
	text, err := r.read(ctx, o.Name, maxPurpose)
	if err != nil || strings.ContainsFunc(string(text), unicode.IsControl) {
		return fmt.Sprintf("the holder of %q", o.Name)
	}
	return string(text)
}

// IsHeldBy reports whether the store shows the lock of a holder. If not, the caller sees another store than the
// holder does.
func (r *Repository) IsHeldBy(ctx context.Context, holder string) (bool, error) {
	_, _, err := r.locks(ctx, lockName(holder))
	if errors.Is(err, ErrLockLost) {
		return false, nil
	}
	return err == nil, err
}

// lockSuffix keeps the files of other programs from being taken for stale locks.
const lockSuffix = ".kvstore-lock"

func lockName(holder string) string { return locksFolder + holder + lockSuffix }

// write writes the lock, and trusts it for longer.
func (l *Lock) write() error {
	began := time.Now()
	if err := l.check(); err != nil {
		return err
	}
	if err := l.r.write(l.ctx, l.name, []byte(l.purpose)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expiry.Stop() {
		l.expires = began.Add(holdFor)
		l.expiry.Reset(time.Until(l.expires))
	}
	return nil
}

// check returns an error once the lock cannot be trusted. After a pause of the process it does so before the
// timer has run.
func (l *Lock) check() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().After(l.expires) {
		l.end(fmt.Errorf("%w: it was not renewed for %v", ErrLockLost, holdFor))
	}
	return context.Cause(l.ctx)
}

// renew writes the lock again, unless another process has deleted it.
func (l *Lock) renew() error {
	_, _, err := l.r.locks(l.ctx, l.name)
	if errors.Is(err, ErrLockLost) {
		l.end(err)
	}
	if err != nil {
		return err
	}
	return l.write()
}

func (l *Lock) keep() {
	for {
		select {
		case <-time.After(renewEvery):
			_ = l.renew() // the lock expires if all attempts fail
		case <-l.ctx.Done():
			return
		}
	}
}

// Context ends when the lock is lost or released.
func (l *Lock) Context() context.Context { return l.ctx }

// Explain returns why the lock is lost in place of an error that follows from that.
func (l *Lock) Explain(err error) error {
	if cause := context.Cause(l.ctx); err != nil && errors.Is(cause, ErrLockLost) {
		return cause
	}
	return err
}

// Release ends the lock.
func (l *Lock) Release() {
	l.end(nil)
	l.renewer.Wait()
	l.mu.Lock()
	l.expiry.Stop()
	l.mu.Unlock()
	l.delete()
}

func (l *Lock) delete() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.ctx), releaseWithin)
	defer cancel()
	_ = l.r.store.Delete(ctx, l.name) // otherwise it becomes stale
}
