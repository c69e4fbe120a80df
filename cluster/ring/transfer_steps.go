package ring

import (
	"errors"
	"fmt"
	"slices"
)

// ErrStale is wrapped by the refusal of a change that was derived from an older ring. The caller
// should read the current ring and decide again.
var ErrStale = errors.New("the ring has changed meanwhile")

// ErrPaused is returned for Steps.Begin while moves are paused.
var ErrPaused = errors.New("moves are paused")

// Steps groups the transfers of one driver by their next step. A partition occurs at most once.
type Steps struct {
	// Finish removes transfers. They must be Switched, or Copying if they are of a kind that is never Switched.
	Finish []Partition
	// Switch takes transfers from living nodes from Copying to Switched, so that the new nodes answer reads. It refuses
	// a transfer whose source was declared dead meanwhile, because the other replicas have yet to fill the new node.
	Switch []Partition
	// Begin takes transfers from Waiting to Copying.
	Begin []Partition
}

// Advance returns the ring in which transfers of a driver have taken their next steps. Either all
// steps succeed or none, because one change of the ring costs as much as many.
func Advance(r *Ring, driver NodeID, s Steps) (*Ring, error) {
	if r.Paused && len(s.Begin) > 0 {
		return nil, ErrPaused
	}
	d := r.draft()
	err := d.advance(driver, s.Finish, (*draft).finishOne)
	if err == nil {
		err = d.advance(driver, s.Switch, (*draft).switchOne)
	}
	if err == nil {
		err = d.advance(driver, s.Begin, (*draft).beginOne)
	}
	if err != nil {
		return nil, err
	}
	return d.advanced()
}

func (d *draft) beginOne(t *Transfer) error {
	if t.Step != Waiting {
		return errStep(*t)
	}
	t.Step = Copying
	if d.fills(*t) {
		d.swap(t.Partition, t.From, t.To)
	}
	return nil
}

func (d *draft) switchOne(t *Transfer) error {
	if t.Step != Copying || !d.paired(*t) {
		return errStep(*t)
	}
	t.Step = Switched
	d.swap(t.Partition, t.From, t.To)
	return nil
}

func (d *draft) finishOne(t *Transfer) error {
	if t.Step == Waiting || t.Step == Copying && d.paired(*t) {
		return errStep(*t)
	}
	d.finish(t)
	return nil
}

// Renew returns a ring with the same contents and the next epoch. Once it is chosen, no other
// proposal for that epoch can be chosen any more.
func Renew(r *Ring) (*Ring, error) { return r.draft().seal() }

// Retreat returns the ring in which transfers have gone back from Copying to Waiting. Transfers
// that replace a removed member stay, because the old state cannot be restored.
func Retreat(r *Ring, ps []Partition) (*Ring, error) {
	d := r.draft()
	err := d.advance(0, ps, func(d *draft, t *Transfer) error {
		if t.Step != Copying {
			return errStep(*t)
		}
		if !d.fills(*t) {
			t.Step = Waiting
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	next, err := d.advanced()
	if err == nil && slices.Equal(next.Transfers, r.Transfers) {
		return r, nil
	}
	return next, err
}

// done marks a transfer that advanced deletes.
const done = Switched + 1

func errStep(t Transfer) error {
	return fmt.Errorf("%w: the transfer of partition %d from %v to %v is %v", ErrStale, t.Partition, t.From, t.To, t.Step)
}

// finish applies the rest of a transfer to its list, and marks it as done.
func (d *draft) finish(t *Transfer) {
	d.lists[t.Partition] = listAfter(d.Ring, *t, d.lists[t.Partition])
	t.Step = done
}

// advance applies step to the first transfer of each partition. A driver of zero matches every
// driver.
func (d *draft) advance(driver NodeID, ps []Partition, step func(*draft, *Transfer) error) error {
	for _, p := range ps {
		at := d.firstTransfer(p)
		if at == len(d.Transfers) || d.Transfers[at].Partition != p {
			return fmt.Errorf("%w: partition %d has no transfer", ErrStale, p)
		}
		t := &d.Transfers[at]
		if driver != 0 && t.Driver() != driver {
			return fmt.Errorf("%w: the transfer of partition %d is driven by %v", ErrStale, p, t.Driver())
		}
		if t.Step == done {
			return fmt.Errorf("partition %d is named twice", p)
		}
		if err := step(d, t); err != nil {
			return err
		}
	}
	return nil
}

// advanced deletes the transfers that are done, and seals the draft.
func (d *draft) advanced() (*Ring, error) {
	d.Transfers = slices.DeleteFunc(d.Transfers, func(t Transfer) bool { return t.Step == done })
	return d.seal()
}
