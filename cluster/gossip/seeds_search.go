package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
)

// maxConcurrentJoins bounds the number of addresses that are asked concurrently. Some may belong to
// machines that are gone, and take the whole streamTimeout.
const maxConcurrentJoins = 16

// search looks for members until Close. It asks the seeds every probeInterval while this node is
// alone, and every rejoinEvery until Options.Complete is true and none refuses. It also asks the last addresses of
// dead members. Names are resolved each time, because their addresses change while nodes start.
func (m *Members) search() {
	wait := time.NewTimer(0)
	defer wait.Stop()
	warnings, began := warnLimiter{}, time.Now()
	for {
		select {
		case <-m.stop:
			return
		case <-wait.C:
		}
		every := rejoinEvery
		if len(m.o.Seeds) > 0 && m.needsSeeds() {
			if errs := m.askSeeds(); m.isAlone() {
				every = probeInterval
				m.recordRefusal(errs, warnings, began)
			}
		}
		if !m.isAlone() {
			m.refusal.Store(nil)
		}
		m.askAll(m.absentAddrs()) // fails until they are back
		wait.Reset(every)
	}
}

// needsSeeds reports whether search asks the seeds.
func (m *Members) needsSeeds() bool {
	answers := m.SeedAnswers()
	return answers == nil || !m.isComplete() || slices.ContainsFunc(answers, SeedAnswer.Refuses)
}

// absentAddrs returns the addresses of the dead members, and that of one missing node, which tells of the others.
func (m *Members) absentAddrs() []string {
	dead := m.delegate.deadAddrs()
	if m.o.Missing == nil {
		return dead
	}
	isAsked := func(addr string) bool { return slices.Contains(dead, addr) || slices.Contains(m.o.Seeds, addr) }
	if missing := slices.DeleteFunc(m.o.Missing(m.alive()), isAsked); len(missing) > 0 {
		return append(dead, missing[rand.IntN(len(missing))])
	}
	return dead
}

// askSeeds asks all seeds. If all of them wait for each other, it agrees on their key and asks again.
func (m *Members) askSeeds() []error {
	answers := m.askAll(m.o.Seeds)
	if obstacleOf(errorsOf(answers)) <= waiting && m.followKey() {
		m.o.Key.Agree()
		answers = m.askAll(m.o.Seeds)
	}
	m.keepAnswers(answers)
	return errorsOf(answers)
}

// recordRefusal records why no seed accepts this node, and logs it from time to time.
func (m *Members) recordRefusal(errs []error, warnings warnLimiter, began time.Time) {
	if len(errs) == 0 {
		errs = []error{&seedError{absent, errors.New("nobody but this node is there yet")}}
	}
	why, err, now := obstacleOf(errs), joinLines(errs), time.Now()
	text := explain(why, m.o.Self.Name, m.o.Label, err)
	m.refusal.Store(m.refusal.Load().next(why, text, m.o.Seeds, now))
	if warnings.due(why, now) {
		m.log.WithLevel(why.levelAfter(now.Sub(began))).Err(err).Msg("not in the cluster yet: " + m.Obstacle())
	}
}

// startWindow is how far apart an operator may start the nodes of a new cluster without a warning.
const startWindow = 5 * time.Minute

// levelAfter returns the level at which a node logs an obstacle, after it has searched for some time.
func (o obstacle) levelAfter(search time.Duration) zerolog.Level {
	if o <= absent && search < startWindow {
		return zerolog.InfoLevel
	}
	return zerolog.WarnLevel
}

// alive returns the ids of the other living members.
func (m *Members) alive() (ids []ring.NodeID) {
	self := m.delegate.local().NodeID
	for id, other := range m.delegate.snapshot() {
		if other.Alive && id != self {
			ids = append(ids, id)
		}
	}
	return ids
}

func (m *Members) isAlone() bool { return len(m.alive()) == 0 }

func (m *Members) isComplete() bool {
	alive := m.alive()
	return len(alive) > 0 && (m.o.Complete == nil || m.o.Complete(alive))
}

// askAll has an answer for all addresses of the seeds, except that of this node, whose own answer
// proves nothing. In a large cluster it asks only a sample.
func (m *Members) askAll(seeds []string) []SeedAnswer {
	answers, isAsked := []SeedAnswer{}, map[string]bool{m.delegate.local().Gossip: true}
	for _, seed := range seeds {
		found, err := m.Lookup(seed)
		if err != nil {
			answers = append(answers, SeedAnswer{Seed: seed, Addr: seed, err: &seedError{absent, err}})
		}
		for _, addr := range found {
			if at := addr.String(); !isAsked[at] {
				answers, isAsked[at] = append(answers, SeedAnswer{Seed: seed, Addr: at}), true
			}
		}
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentJoins)
	for i := range answers {
		if a := &answers[i]; a.err == nil {
			slots <- struct{}{}
			wg.Go(func() {
				if !m.spares(a) {
					a.err = m.ask(a.Addr)
					a.isNew = a.Refuses() && !m.isNew() && m.isNewAt(a.Addr)
				}
				<-slots
			})
		}
	}
	wg.Wait()
	return answers
}

// Lookup returns all addresses of a seed.
func (m *Members) Lookup(seed string) ([]netip.AddrPort, error) {
	return LookupSeed(m.transport.ctx, seed, m.o.Lookup)
}

// LookupSeed returns all addresses of a seed. For resolve see Options.Lookup.
func LookupSeed(ctx context.Context, seed string, resolve func(context.Context, string) ([]netip.Addr, error)) ([]netip.AddrPort, error) {
	if at, err := netip.ParseAddrPort(seed); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(at.Addr().Unmap(), at.Port())}, nil
	}
	host, port, err := splitSeed(seed)
	if err != nil {
		return nil, err
	}
	if resolve == nil {
		resolve = resolveByDefault
	}
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	ips, err := resolve(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", seed, err)
	}
	addrs := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		addrs[i] = netip.AddrPortFrom(ip.Unmap(), port)
	}
	return addrs, nil
}

// MeansSelf reports whether an address of a seed means this node, which announces own. The name of a machine may mean
// the loopback there (127.0.1.1), at which no other node can be.
func MeansSelf(addr, own netip.AddrPort) bool {
	byLoopback := addr.Port() == own.Port() && addr.Addr().IsLoopback() && !own.Addr().IsLoopback()
	return addr == own || byLoopback
}
