package server

import (
	"bytes"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// settling lets a strict pop outlive a timeout, after which its elements may or may not be removed.
//
// Each attempt marks the key in the transaction that pops. If the next attempt finds that mark, the
// clients get the earlier reply. Otherwise it pops anew, and the earlier one can no longer take effect.
type settling struct {
	mark      command.Mark   // of the last run
	unsettled []command.Mark // of the attempts that timed out, in rising order
	replies   [][]byte       // of these attempts
	giveUp    time.Time
}

const (
	// settleWithin bounds the attempts. It covers a change of leader, and the restart of a node.
	settleWithin = 10 * time.Second
	settleEvery  = 50 * time.Millisecond
)

// marks reports whether the waiter's attempts mark their key.
func (w *waiter) marks() bool {
	_, moves := w.Destination()
	return !w.delivery.sloppy && !moves
}

// markKey begins a run. It returns false if the run has its reply, and must not pop.
func (w *waiter) markKey(c *command.Ctx) bool {
	lane := fnv.New64a() // popGroups runs one transaction at a time for these and the key
	fmt.Fprint(lane, w.session.server.hub.Self(), w.kind.cmd.Name, w.kind.levels)
	w.mark, c.Err = c.Tx.Mark(w.Keys[w.key], lane.Sum64(), w.unsettled)
	i := slices.Index(w.unsettled, w.mark)
	if i >= 0 {
		c.Out = append(c.Out, w.replies[i]...)
	}
	return i < 0 && c.Err == nil
}

// outcome returns the outcome of the transaction. Unless it is final, another attempt follows.
func (w *waiter) outcome() (reply []byte, final bool, err error) {
	reply, err = command.SplitOutput(w.request.Out).Reply, w.request.Err
	if errors.Is(err, op.ErrTimeout) && w.mark != 0 && w.HasRemoved(reply) && !slices.Contains(w.unsettled, w.mark) {
		if w.unsettled == nil {
			w.giveUp = time.Now().Add(settleWithin)
		}
		w.unsettled, w.replies = append(w.unsettled, w.mark), append(w.replies, bytes.Clone(reply))
	}
	if displaced := bytes.HasPrefix(reply, []byte("-TIMEOUT")); w.unsettled != nil && (err != nil || displaced) {
		if err != nil && time.Now().Before(w.giveUp) {
			time.AfterFunc(settleEvery, func() { w.session.conn.Post((*leadWork)(w)) })
			return nil, false, nil
		}
		reply, err = w.replies[0], op.ErrTimeout
	}
	w.settling = settling{}
	return reply, true, err
}
