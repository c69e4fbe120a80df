package repository

import (
	"cmp"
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
	// maxLapses lets a change wait for Patience.
	maxLapses = int(Patience / holdFor)
	// deleteWithin bounds the deletion of a lock. Otherwise it becomes stale.
	deleteWithin = 5 * time.Second
	// maxPurpose bounds the content of a lock.
	maxPurpose = 200
)

var (
	// ErrLocked says that another process holds the lock.
	ErrLocked = errors.New("the repository is in use")
	// ErrLockLost says that a lock was deleted, or could not be taken again after it had lapsed.
	ErrLockLost = errors.New("the lock of the repository is lost")
)

// Lock is the exclusive right to change a repository.
//
// A process writes an object of its own and then lists those of all. It holds the lock if it finds no other
// fresh one. Of two processes at least one sees the other, so the store needs no conditional writes. Ages
// are differences of the store's times, so the clocks of the machines do not matter.
//
// While the store is away the lock lapses, and its holder takes it again afterwards. Others may have held it in
// between. So each change runs within one tenure, together with the reads that it relies on.
type Lock struct {
	r            *Repository
	name         string
	purpose      string
	ctx          context.Context
	end          context.CancelCauseFunc
	renewer      sync.WaitGroup
	stopRenewing context.CancelFunc

	taking chan struct{} // holds a token while tenure is used, which can last as long as an outage
	tenure *tenure
}

// Lock takes the lock. holder is a name that no other living process uses. A process that follows a dead one
// under its name gets the lock at once. purpose tells others what they wait for.
func (r *Repository) Lock(ctx context.Context, holder, purpose string) (*Lock, error) {
	l := &Lock{r: r, name: lockName(holder), purpose: purpose, taking: make(chan struct{}, 1)}
	l.ctx, l.end = context.WithCancelCause(ctx)
	renewing, stop := context.WithCancel(l.ctx)
	l.stopRenewing = stop
	var err error
	if l.tenure, err = l.take(); err != nil {
		l.Release()
		return nil, err
	}
	l.renewer.Go(func() { l.keep(renewing) })
	return l, nil
}

// take begins a tenure.
func (l *Lock) take() (*tenure, error) {
	for contests, lapses := 1, 0; ; {
		t, err := l.try()
		switch {
		case errors.Is(err, ErrLocked) && contests < lockAttempts:
			contests++
			l.delete()
			time.Sleep(rand.N(lockJitter))
		case errors.Is(err, errLapsed) && lapses < maxLapses:
			lapses++
		default:
			return t, err
		}
	}
}

// write stores the lock. The end of a tenure does not cancel it, because a store may carry out a cancelled write much
// later. After the release, that would bring the lock back.
func (l *Lock) write() error { return l.r.write(l.ctx, l.name, []byte(l.purpose)) }

func (l *Lock) try() (_ *tenure, err error) {
	began := time.Now()
	if err := l.write(); err != nil {
		return nil, err
	}
	t := newTenure(l.ctx, began)
	defer func() {
		if err = t.explain(err); err != nil {
			t.end(err)
		}
	}()
	own, others, err := l.r.locks(t.ctx, l.name)
	if err != nil {
		return nil, err
	}
	for _, o := range others {
		if age := max(own.Modified.Sub(o.Modified), 0); age < staleAfter {
			return nil, fmt.Errorf("%w by %s; if that process is dead, its lock ends in %v", ErrLocked, l.r.purposeOf(t.ctx, o), (staleAfter - age).Round(time.Second))
		}
		if err := l.r.store.Delete(t.ctx, o.Name); err != nil {
			return nil, err
		}
	}
	t.ahead = began.Sub(own.Modified)
	return t, t.check()
}

// present returns a tenure that has not lapsed, or ends the lock.
func (l *Lock) present() (*tenure, error) {
	l.taking <- struct{}{}
	defer func() { <-l.taking }()
	if l.ctx.Err() == nil && l.tenure.check() != nil {
		if t, err := l.take(); err == nil {
			l.tenure = t
		} else {
			l.end(fmt.Errorf("%w: %w", ErrLockLost, err))
		}
	}
	return l.tenure, context.Cause(l.ctx)
}

// during runs a change within one tenure. It begins the change again if that lapses.
func (l *Lock) during(change func(*tenure) error) error {
	for lapses := 0; ; lapses++ {
		t, err := l.present()
		if err == nil {
			err = t.explain(change(t))
		}
		if err = l.Explain(err); !errors.Is(err, errLapsed) || lapses == maxLapses {
			return err
		}
	}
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

// renew writes the lock again and prolongs a tenure, unless another process has deleted the lock.
func (l *Lock) renew(t *tenure) error {
	_, _, err := l.r.locks(t.ctx, l.name)
	if errors.Is(err, ErrLockLost) {
		l.end(err)
	}
	began := time.Now()
	if err := cmp.Or(err, t.check()); err != nil {
		return err
	}
	if err := l.write(); err != nil {
		return err
	}
	return t.prolong(began)
}

func (l *Lock) keep(renewing context.Context) {
	for {
		select {
		case <-time.After(renewEvery):
			if t, err := l.present(); err == nil {
				_ = l.renew(t) // the tenure lapses if all attempts fail
			}
		case <-renewing.Done():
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

// Release ends the lock. It lets a renewal finish first; see write.
func (l *Lock) Release() {
	overdue := time.AfterFunc(holdFor, func() { l.end(nil) })
	l.stopRenewing()
	l.renewer.Wait()
	overdue.Stop()
	l.end(nil)
	l.delete()
}

func (l *Lock) delete() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.ctx), deleteWithin)
	defer cancel()
	_ = l.r.store.Delete(ctx, l.name) // otherwise it becomes stale
}
