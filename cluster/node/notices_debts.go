package node

import (
	"bytes"
	"sync"
	"time"
)

// debts keeps the debts of the hub on disk; see pubsub.Options.Debts.
type debts struct {
	changed chan struct{} // holds a token after a change

	mu      sync.Mutex // guards the rest, and orders the writes of the file
	saved   []byte
	isFinal bool
}

// debtsAgain is the time after which a failed write of the debts is repeated.
const debtsAgain = time.Second

func (d *debts) note() {
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// keepDebts saves the debts after each change. It returns when the node ends.
func (s *notices) keepDebts() {
	for {
		select {
		case <-s.debts.changed:
			if s.saveDebts(false) != nil {
				time.AfterFunc(debtsAgain, s.debts.note)
			}
		case <-s.n.work.Done():
			return
		}
	}
}

// closeDebts saves the debts for the last time. It comes before the node says that it leaves, because the streams
// that end after that are not interrupted.
func (s *notices) closeDebts(within time.Duration) {
	s.AwaitTaken(within)
	if err := s.saveDebts(true); err != nil {
		s.n.log.Warn().Err(err).Msg("cannot note which nodes have missed messages, so their subscribers stay connected")
	}
}

func (s *notices) saveDebts(isFinal bool) error {
	d := &s.debts
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isFinal {
		return nil
	}
	d.isFinal = isFinal
	list := s.Debts()
	if bytes.Equal(list, d.saved) {
		return nil
	}
	err := s.n.dir.SaveDebts(list)
	if err == nil {
		d.saved = list
	}
	return err
}
