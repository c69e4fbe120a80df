package migrate

import (
	"context"
)

// toCluster is the destination of a move. It compares and writes values as a follower does.
type toCluster struct {
	clusterSide
	m       *mover
	lookout *lookout
	foreign map[string]bool // the names of the lookout whose differences are writes of other clients
}

func (k *toCluster) connect(ctx context.Context) error {
	conn, host, err := k.cluster.dial(ctx)
	if err == nil {
		err = k.lookout.attach(ctx, conn, host)
	}
	if err == nil {
		k.links = links{k.lookout.tracker}
	}
	return err
}

func (k *toCluster) admit(ctx context.Context, resumes bool) error {
	s := k.cluster.session(ctx)
	defer s.close()
	if err := k.m.makeRoom(s); err != nil {
		return err
	}
	k.m.access.update(s)
	if k.m.hasCopy.Store(true); resumes { // the last writes of the former process may still begin
		return sleep(ctx, k.cluster.settle)
	}
	return nil
}

func (k *toCluster) instruct(t *tracker) { t.readFor(k.cluster) }

// readFor makes a tracker read all values that a cluster can take.
func (t *tracker) readFor(to *target) {
	if t.longest, t.items = to.maxValue, listedItems; t.isNode {
		t.items = exportedItems
	}
}

// survey passes on what the lookout has noticed. It counts the keys only at first and after a notice, because the
// copier knows the databases that it writes.
func (k *toCluster) survey(ctx context.Context) (stock, error) {
	if len(k.c.queue) == 0 && k.c.noticed.isEmpty() || len(k.foreign) > mostDoubts {
		k.foreign = map[string]bool{}
	}
	names, dbs, all, err := k.lookout.take()
	if err != nil {
		return stock{}, err
	}
	if all {
		k.c.noticed.reset()
	}
	for _, name := range names {
		k.c.noticed.add(string(name))
		if !k.cluster.dbs.isOne && !k.c.expiring.mayExpire(string(name)) { // nothing else explains the notice
			k.foreign[string(name)] = true
		}
	}
	if k.c.surveyed.IsZero() {
		return k.clusterSide.survey(ctx)
	}
	err = k.surveyMembers()
	return stock{dbs: dbs, absent: k.absent}, err
}

func (k *toCluster) mayEvict() bool { return k.lookout.isCache }

func (k *toCluster) notePass() error { return nil }

func (k *toCluster) confirm(context.Context) error { return nil }

func (k *toCluster) equalize(ctx context.Context, db int, keys []dumped) error {
	differ, unknown := k.sortOut(db, keys)
	if len(differ)+len(unknown) == 0 {
		return nil
	}
	how := comparison{}
	for _, t := range k.c.from.trackers() {
		how.tolerance = max(how.tolerance, t.deadlines.tolerance())
	}
	more, err := how.differing(k.node().Conn, db, unknown)
	if differ = append(differ, more...); err != nil {
		return err
	}
	for i := range differ {
		changed := key{db, string(differ[i].name)}
		if k.c.changed.add(changed); k.foreign[changed.name] {
			k.lookout.noteOverwritten(changed)
			delete(k.foreign, changed.name)
		}
		delete(k.c.streams, changed)
	}
	if differ = withExpiring(differ, unknown); len(differ) == 0 {
		return nil
	}
	if err := amend(k.node().Conn, db, differ); err != nil {
		if isUncertain(err) {
			_ = sleep(ctx, k.cluster.settle) // it must not overtake the next copy
		}
		return err
	}
	differ, err = how.differing(k.node().Conn, db, differ)
	for i := range differ {
		k.c.refused[key{db, string(differ[i].name)}] = errChanged // without a warning: a key that is read in pages may just have changed
	}
	return err
}

// withExpiring adds the values of which a comparison may have left out something that is about to expire.
func withExpiring(differ, compared []value) []value {
	has := make(map[string]bool, len(differ))
	for i := range differ {
		has[string(differ[i].name)] = true
	}
	for i := range compared {
		if v := &compared[i]; (v.expiring || v.hasExpired()) && !has[string(v.name)] {
			differ = append(differ, *v)
		}
	}
	return differ
}

// sortOut notes refusals and losses. It returns the streams with new marks, which a comparison may miss, and the other
// values that the cluster can be asked for.
func (k *toCluster) sortOut(db int, keys []dumped) (differ, unknown []value) {
	for i := range keys {
		d, at := &keys[i], key{db, string(keys[i].name)}
		refused := d.refused
		switch noPlace := k.cluster.refuseKey(at); {
		case noPlace != nil && d.exists():
			refused = noPlace
		case noPlace != nil:
		case d.mark != k.c.streams[at] && d.exists():
			differ = append(differ, d.value)
		default:
			unknown = append(unknown, d.value)
		}
		k.c.refuse(at, refused)
		if k.c.losses.set(at, d.loss); k.m.from.isKvstore {
			k.c.losses.set(at, d.lossOfStream())
		}
	}
	return differ, unknown
}

func (k *toCluster) checkApplication(ctx context.Context, ignore []string) (findings, error) {
	s := k.cluster.session(ctx)
	defer s.close()
	return k.m.checkApplication(s, ignore, true)
}

func (k *toCluster) copyLibraries(ctx context.Context, refused refusals) error {
	s := k.cluster.session(ctx)
	defer s.close()
	return copyLibraries(k.m.from, s, refused)
}

func (k *toCluster) review(ctx context.Context) (findings, error) {
	s := k.cluster.session(ctx)
	defer s.close()
	f, err := k.m.access.review(s, true)
	f.add(k.lookout.findings())
	return f, err
}
