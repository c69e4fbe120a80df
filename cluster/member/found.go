package member

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"kvstore/cluster/gossip"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/forming"
	"kvstore/cluster/rpc/call"
	"kvstore/config/profile"
)

// founder founds a cluster: alone (alone), or together with all nodes that name each other in
// cluster.join (found). Package forming has the protocol by which these agree on one cluster.
type founder struct {
	*shared
	admission *admission
	adopt     func(*ring.Ring) error

	// promise is what the file has. It changes only while ring.Hold keeps the ring, because a node
	// may only adopt a first ring that its promise admits.
	promise forming.Promise
	// founders are the ids, in their order, of the nodes with which the node would found a cluster;
	// nil while one is missing. Guarded like promise.
	founders []ring.NodeID
	// objections has the errors of the founders that were asked last, by gossip address.
	objections atomic.Pointer[map[string]error]
	// calledFrom holds the host of a member of some cluster that has dialed this address for another node.
	calledFrom chan string
}

// open reads what the node has promised before it had a ring.
func (f *founder) open() (err error) {
	f.calls.Handle(call.Form, f.serve)
	f.promise, err = f.dir.Promise()
	return err
}

// save changes the promise. The caller holds the ring.
func (f *founder) save(p forming.Promise) error {
	if p == f.promise {
		return nil
	}
	if err := f.dir.SavePromise(p); err != nil {
		return err
	}
	f.promise = p
	return nil
}

// promised returns what the node has promised before it had a ring.
func (f *founder) promised() (p forming.Promise) {
	_ = f.ring.Hold(func() error { p = f.promise; return nil }) // no error
	return p
}

// allows says why the node may not adopt a ring as its first, nil if it may. The caller holds the
// ring.
func (f *founder) allows(r *ring.Ring) error {
	if p := f.promise; !p.Admits(r.ClusterID) {
		return fmt.Errorf("the node has promised to begin cluster %016x with others and may not enter %016x yet", p.Cluster, r.ClusterID)
	}
	return nil
}

// foundRing makes the first ring of a cluster.
func (f *founder) foundRing(cluster uint64, members []ring.Member) error {
	if perDC := f.o.Ring.PerDC; len(perDC) > 0 && !slices.ContainsFunc(perDC, func(d ring.DCReplicas) bool {
		return slices.ContainsFunc(members, func(m ring.Member) bool { return m.DC == d.DC })
	}) {
		return fmt.Errorf("found a cluster: data centre %s, which the node is in, gets no replicas by %s; set node.dc or replication.per_dc", f.o.Self.DC, ring.ReplicationText(0, perDC))
	}
	o := f.o.Ring
	o.ClusterID, o.Protected = cluster, true
	r, _, err := ring.Build(nil, members, o)
	if err == nil {
		err = f.o.Founding()
	}
	if err != nil {
		return fmt.Errorf("found a cluster: %w", err)
	}
	if f.o.Key != nil {
		f.o.Key.Found()
	}
	f.log.Info().Str("cluster", f.o.Ring.ClusterName).Int("partitions", r.Q).Msg("founded a cluster")
	return f.adopt(r)
}

// found founds a cluster together with all other nodes that cluster.join names. It does so if all
// are there and the protocol leaves it to this node. Otherwise it learns which cluster the node may
// join. Its error says what it waits for.
func (f *founder) found(ctx context.Context, peers *gossip.Members) error {
	ctx, cancel := context.WithTimeout(ctx, call.Patience)
	defer cancel()
	all, missing := f.find(peers)
	var ids []ring.NodeID
	for _, m := range all {
		ids = append(ids, m.NodeID)
	}
	_ = f.ring.Hold(func() error { f.founders = ids; return nil }) // no error
	if missing != nil {
		return missing
	}
	for _, m := range peers.Members() {
		if m.Alive && m.ClusterID != 0 && !slices.Contains(ids, m.NodeID) {
			return fmt.Errorf("node %s is in cluster %016x, and this node has promised to begin another one", m.Name, m.ClusterID)
		}
	}
	if !slices.ContainsFunc(all, func(m gossip.Meta) bool { return m.ClusterID != 0 }) {
		if err := f.admitProfile(f.o.Ring.Profile); err != nil {
			return err
		}
	}
	if err := f.admission.checkFounders(all); err != nil {
		return err
	}
	attempt := forming.NewAttempt(f.self, ids, datadir.Random64())
	for {
		own, err := f.vote(attempt.Ask())
		if err != nil {
			return err
		}
		answers := map[ring.NodeID]forming.Answer{f.self: own}
		silent := f.askAll(ctx, all, ids, attempt.AskOthers(own), answers)
		o := attempt.Judge(answers)
		switch o.Step {
		case forming.Again:
			if ctx.Err() == nil {
				continue
			}
		case forming.Found:
			return f.foundWith(o.Cluster, all)
		case forming.Follow:
			return f.follow(o)
		}
		switch {
		case silent != nil:
			return fmt.Errorf("all %d nodes have to answer before they begin a cluster: %w", len(all), silent)
		case len(o.Held) > 0:
			return fmt.Errorf("node %v may have begun cluster %016x and has to answer first", o.Held[0].Founder, o.Held[0].Cluster)
		}
		return errors.New("all nodes are there, and one of them begins the cluster")
	}
}

// foundWith makes the first ring of a cluster, of all nodes that have promised to found it. The
// others get the ring when they join.
func (f *founder) foundWith(cluster uint64, all []gossip.Meta) error {
	members := make([]ring.Member, len(all))
	names := make([]string, len(all))
	for i, m := range all {
		members[i], names[i] = memberOf(m), m.Name
	}
	if err := f.foundRing(cluster, members); err != nil {
		return err
	}
	f.log.Info().Strs("nodes", names).Msg("all nodes begin the cluster together")
	return nil
}

// follow lets the node join a cluster that other nodes are in already, with the next attempt to
// join.
func (f *founder) follow(o forming.Outcome) error {
	return f.ring.Hold(func() error {
		next, ok := f.promise.Follow(f.self, o.Cluster, o.Void)
		if !ok {
			return errors.New("another node is about to begin a cluster")
		}
		if err := f.save(next); err != nil {
			return err
		}
		return fmt.Errorf("cluster %016x is there: the node joins it", o.Cluster)
	})
}

// vote answers a request of package forming.
func (f *founder) vote(r forming.Request) (a forming.Answer, err error) {
	err = f.ring.Hold(func() error {
		if own := f.ring.Load(); own != nil {
			a = forming.Answer{In: own.ClusterID}
			return nil
		}
		if f.ring.lost || f.ending.hasSuccessor() {
			return errors.New("the node is in a cluster, and does not know its ring yet")
		}
		var next forming.Promise
		next, a = f.promise.Vote(f.self, r)
		return f.save(next)
	})
	return a, err
}

// serve answers a request of another node:
//
//	the node that is meant (8) ‖ profile (1) ‖ partitions (3) ‖ number of founders (2) ‖ each founder (8) ‖ forming.Request
//
// with a forming.Answer and the node's gossip.Meta. Numbers are big endian.
func (f *founder) serve(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	const head = 14
	if len(body) < head || len(body) < head+8*int(binary.BigEndian.Uint16(body[12:])) {
		return nil, call.ErrMalformed
	}
	if id := ring.NodeID(binary.BigEndian.Uint64(body)); id != f.self {
		return nil, fmt.Errorf("this is another node than %v", id)
	}
	founders := make([]ring.NodeID, binary.BigEndian.Uint16(body[12:]))
	for i := range founders {
		founders[i] = ring.NodeID(binary.BigEndian.Uint64(body[head+8*i:]))
	}
	var r forming.Request
	if err := r.Decode(body[head+8*len(founders):]); err != nil {
		return nil, err
	}
	if err := f.checkShape(profile.Profile(body[8]), int(binary.BigEndian.Uint32(body[8:])&0xffffff)); err != nil {
		return nil, err
	}
	if r.Cluster != 0 && f.ring.Load() == nil {
		var same bool
		_ = f.ring.Hold(func() error { same = slices.Equal(founders, f.founders); return nil }) // no error
		if !same {
			return nil, errors.New("it does not see the same nodes yet, or its cluster.join names others")
		}
	}
	a, err := f.vote(r)
	if err != nil {
		return nil, err
	}
	self := f.meta()
	return self.Append(a.Append(nil))
}

// checkShape returns the objection to a founder that would found another kind of cluster, in that node's words.
func (f *founder) checkShape(p profile.Profile, partitions int) error {
	text := func(q int) string {
		if q == 0 {
			return "auto"
		}
		return strconv.Itoa(q)
	}
	switch own := f.o.Ring; {
	case f.ring.Load() != nil:
	case p != own.Profile:
		return fmt.Errorf("cluster.profile is %v there and %v here: set the same one on all nodes that begin a cluster", own.Profile, p)
	case partitions != own.Partitions:
		return fmt.Errorf("cluster.partitions is %s there and %s here: set the same cluster.profile and cluster.partitions on all nodes", text(own.Partitions), text(partitions))
	}
	return nil
}

// askAll asks all other founders at once. It adds their answers, and brings what is known of them
// up to date. It returns why a node did not answer.
func (f *founder) askAll(ctx context.Context, all []gossip.Meta, ids []ring.NodeID, r forming.Request, answers map[ring.NodeID]forming.Answer) (silent error) {
	var mu sync.Mutex // guards silent, answers, objections and all
	objections := map[string]error{}
	var wg sync.WaitGroup
	for i := range all {
		if all[i].NodeID == f.self {
			continue
		}
		wg.Go(func() {
			a, now, err := f.ask(ctx, all[i], ids, r)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				objections[all[i].Gossip] = err
				silent = fmt.Errorf("node %s at %s: %w", all[i].Name, all[i].RPC, err)
				return
			}
			answers[all[i].NodeID], all[i] = a, now
		})
	}
	wg.Wait()
	f.objections.Store(&objections)
	return silent
}

// objectionAt returns why the node at a gossip address has not agreed to found a cluster, while this one has none.
func (f *founder) objectionAt(addr string) error {
	if objections := f.objections.Load(); objections != nil && f.ring.Load() == nil {
		return (*objections)[addr]
	}
	return nil
}

// ask sends a request to another founder; see serve.
func (f *founder) ask(ctx context.Context, m gossip.Meta, founders []ring.NodeID, r forming.Request) (a forming.Answer, now gossip.Meta, err error) {
	body := binary.BigEndian.AppendUint64(nil, uint64(m.NodeID))
	body = binary.BigEndian.AppendUint32(body, uint32(f.o.Ring.Profile)<<24|uint32(f.o.Ring.Partitions))
	body = binary.BigEndian.AppendUint16(body, uint16(len(founders)))
	for _, id := range founders {
		body = binary.BigEndian.AppendUint64(body, uint64(id))
	}
	b, err := f.calls.AskAt(ctx, m.Name, m.RPC, call.Form, r.Append(body))
	if err != nil {
		return a, now, err
	}
	if len(b) < forming.AnswerSize {
		return a, now, call.ErrMalformed
	}
	if err := a.Decode(b[:forming.AnswerSize]); err != nil {
		return a, now, err
	}
	return a, now, now.Decode(b[forming.AnswerSize:])
}

// find returns the nodes that are to found a cluster together, this one among them, in the order of
// their ids. Otherwise it says which are missing.
func (f *founder) find(peers *gossip.Members) (all []gossip.Meta, missing error) {
	var living []gossip.Meta
	for _, m := range peers.Members() {
		if m.Alive {
			living = append(living, m.Meta)
		}
	}
	if f.o.InitialSize == 0 && len(f.o.Join) < 2 {
		return nil, errors.New("no member of a cluster has answered yet; a new cluster begins with a node without cluster.join, or with nodes that all name each other there")
	}
	var absent []string
	for _, seed := range f.o.Join {
		addrs, err := peers.Lookup(seed)
		named := slices.DeleteFunc(slices.Clone(living), func(m gossip.Meta) bool { return !f.isNamed(m, addrs) })
		switch {
		case err != nil:
			absent = append(absent, fmt.Sprintf("%s (%v)", seed, err))
		case len(named) == 0 && slices.ContainsFunc(addrs, func(a netip.AddrPort) bool { return peers.Answers(a.String()) }):
			continue // it is there, and gossip begins when all are
		case len(named) == 0:
			absent = append(absent, seed)
		case f.o.InitialSize == 0 && len(named) > 1:
			return nil, fmt.Errorf("%s stands for several nodes: set cluster.initial_size to the number of all nodes", seed)
		case f.o.InitialSize == 0 && slices.ContainsFunc(all, func(m gossip.Meta) bool { return m.NodeID == named[0].NodeID }):
			return nil, fmt.Errorf("cluster.join names node %s twice: set cluster.initial_size to the number of all nodes", named[0].Name)
		}
		all = append(all, named...)
	}
	size := f.o.InitialSize
	if size == 0 {
		size = len(f.o.Join)
	} else {
		all = living
	}
	slices.SortFunc(all, func(a, b gossip.Meta) int { return strings.Compare(a.NodeID.String(), b.NodeID.String()) })
	switch {
	case len(absent) > 0:
		return nil, fmt.Errorf("a new cluster begins when all %d nodes are there; missing: %s", size, strings.Join(absent, ", "))
	case len(all) < size:
		return nil, fmt.Errorf("a new cluster begins when all %d nodes are there; %d are", size, len(all))
	case len(all) > size:
		return nil, fmt.Errorf("%d nodes want to begin a cluster, and cluster.initial_size is %d: set it to the number of all nodes", len(all), size)
	case !slices.ContainsFunc(all, func(m gossip.Meta) bool { return m.NodeID == f.self }):
		return nil, errors.New("cluster.join does not name this node, which waits for the others to begin a cluster")
	}
	return all, nil
}

// isNamed reports whether a node's gossip address is one of those that a name stands for.
func (f *founder) isNamed(m gossip.Meta, addrs []netip.AddrPort) bool {
	at, err := netip.ParseAddrPort(m.Gossip)
	return err == nil && slices.ContainsFunc(addrs, func(a netip.AddrPort) bool {
		return a == at || m.NodeID == f.self && gossip.MeansSelf(a, at)
	})
}
