package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
)

const (
	// joinAgain is the time between attempts. It grows to joinSeldom while members fail to add the
	// node, because each attempt costs them work.
	joinAgain, joinSeldom = 100 * time.Millisecond, 2 * time.Second
	// repeatEvery is the time after which the log repeats what the node waits for.
	repeatEvery = 5 * time.Second
	// passOverAfter is how long a member may take for its ring while another one can be asked. Gossip shows a hung
	// member as alive for some time. Each further member gets that much more, because all may be slow.
	passOverAfter = time.Second
)

// errNoMember says that no member of a cluster is known that the node could join.
var errNoMember = errors.New("no member of the cluster has answered yet")

// joiner brings a node without a ring into one. It asks the members that gossip finds. Where there
// is no cluster it founds one, together with the nodes that name each other (founder).
type joiner struct {
	*shared
	founder   *founder
	reclaimer *reclaimer
	adopt     func(*ring.Ring) error

	gossip   *gossip.Members        // set by run
	failures int                    // of members that were asked
	obstacle atomic.Pointer[string] // why the node has no ring yet; nil when that is not known
}

// run asks until the node has a ring, or has the process end when it never will.
func (j *joiner) run(peers *gossip.Members) {
	j.gossip = peers
	said, last := "", time.Time{}
	backoff := work.Backoff{Least: joinAgain, Most: joinSeldom}
	for {
		err := j.ask()
		if errors.Is(err, errNoMember) {
			backoff.Reset()
			err = j.founder.found(j.work.Context(), j.gossip)
		}
		switch {
		case err == nil, j.ring.Load() != nil, j.work.Err() != nil, j.ending.rejected.Load():
			return
		case errors.Is(err, ErrRefused), errors.Is(err, ErrOldPlace):
			j.ending.giveUp(err)
			return
		case err.Error() != said || time.Since(last) >= repeatEvery:
			said, last = err.Error(), time.Now()
			j.obstacle.Store(new(said))
			j.log.Info().Err(err).Msg("not in a cluster yet")
		}
		if why, since := j.gossip.KeptOut(); why != "" && j.o.KeptOut > 0 && time.Since(since) >= j.o.KeptOut {
			j.ending.giveUp(fmt.Errorf("%w: it %s", ErrRefused, why))
			return
		}
		select {
		case <-j.work.Done():
			return
		case <-j.ring.joined:
			return
		case <-time.After(backoff.Next()):
		}
	}
}

// ask asks the members that gossip knows, until one answers. After a failure there, the next call
// begins with another member.
func (j *joiner) ask() error {
	ctx, self := j.work.Context(), j.meta()
	body, err := self.Append(nil)
	if err != nil {
		return err
	}
	method := call.Join
	if j.o.AwaitCommit {
		method = call.JoinLater
	}
	err = errNoMember
	members := slices.DeleteFunc(j.gossip.Members(), func(m gossip.Member) bool {
		isMember := m.NodeID != j.self && m.ClusterID != 0 && m.Alive
		return !isMember || !j.founder.promised().Admits(m.ClusterID)
	})
	for i := range members {
		m, patience := members[(j.failures+i)%len(members)], time.Duration(i+1)*passOverAfter
		if i == len(members)-1 {
			patience = call.Patience
		}
		var reply *wire.Message
		if reply, err = j.askMember(ctx, m.Meta, method, body, patience); err != nil {
			if errors.Is(err, ErrRefused) || j.ending.rejected.Load() {
				return err
			}
			continue
		}
		switch reply.Status {
		case wire.OK:
			r, err := ring.Decode(reply.Body)
			if err != nil {
				return fmt.Errorf("ring from node %s: %w", m.Name, err)
			}
			if r.Member(j.self) == nil {
				return j.reclaimer.reclaim(ctx, j.gossip, r)
			}
			return j.adopt(r)
		case wire.Refused:
			err = refusal(string(reply.Body))
		default:
			err = &call.Error{Node: m.Name, Status: reply.Status, Text: string(reply.Body)}
		}
		j.failures += i + 1
		return err
	}
	return err
}

// askMember asks a member to add this node, if the cluster is what the node is configured for. patience bounds
// the wait for its ring.
func (j *joiner) askMember(ctx context.Context, m gossip.Meta, method call.Method, body []byte, patience time.Duration) (*wire.Message, error) {
	forRing, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	b, err := j.calls.AskAt(forRing, m.Name, m.RPC, call.Ring, nil)
	if errors.Is(err, rpc.ErrVersion) {
		return nil, fmt.Errorf("%w: node %s: %w", ErrRefused, m.Name, err)
	}
	if text, isRefused := call.Refusal(err); isRefused {
		return nil, refusal(text)
	}
	if err != nil {
		return nil, err
	}
	r, err := ring.Decode(b)
	if err != nil {
		return nil, fmt.Errorf("ring from node %s: %w", m.Name, err)
	}
	if err := j.admitProfile(r.Profile); err != nil {
		return nil, err
	}
	if err := r.CheckPartitions(j.o.Ring.Partitions); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	j.recent.Add(r) // members that have only this ring will fetch the next one here
	if err := j.o.Prepare(ctx, m, r); err != nil {
		return nil, err
	}
	now, err := j.o.Clock.Now() // the physical time, so that the member notices a wrong clock
	if err != nil {
		return nil, err
	}
	return j.calls.CallAt(ctx, m.RPC, method, body, now)
}

// refusal returns ErrRefused in the words of the node that refused. A provisional refusal is an ordinary error.
func refusal(text string) error {
	if call.IsProvisional(text) {
		return errors.New(text)
	}
	return fmt.Errorf("%w: %s", ErrRefused, strings.TrimPrefix(text, ErrRefused.Error()+": "))
}
