package migrate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"kvstore/resp/client"
)

// side is the servers at one end of a copier: a cluster, or the masters of a Redis.
type side interface {
	// String returns its name in messages.
	String() string
	connect(ctx context.Context) error
	disconnect()
	// trackers returns one for each master, or the one for a cluster.
	trackers() []*tracker
	// survey looks for the changes that cause no notice.
	survey(ctx context.Context) (stock, error)
	// awaitNotices waits until the copier has the names of all keys that were changed before the call.
	awaitNotices(ctx context.Context) error
	// doubt says why keys may differ although all notices are worked off, or returns "".
	doubt() (why string, err error)
}

// stock is the result of a survey.
type stock struct {
	dbs    []int // that have keys
	keys   int64 // 0 if that is unknown
	absent error // says which members are down, or that one is being filled
}

// origin is the side that the application uses until the cut-over.
type origin interface {
	side
	// plan begins an attempt at the cut-over. pause is 0 if the writers are stopped.
	plan(ctx context.Context, pause time.Duration) (handover, error)
}

// handover is the part of an origin in one attempt at the cut-over. Its methods come in their order.
type handover interface {
	// begin pauses the writes, and waits for those under way.
	begin(ctx context.Context) error
	// nextStep returns the line that comes before "safe to switch".
	nextStep() string
	// keep makes the pause last, and notes the state that watch compares with.
	keep(ctx context.Context) error
	// watch returns nil when ctx has ended or all servers have stopped, and an error after a write.
	watch(ctx context.Context) (haveStopped bool, err error)
	// attend takes the place of watch. It only does what the pause needs, and returns when that needs nothing more.
	attend(ctx context.Context)
	// release takes the place of the remaining steps after an error.
	release(ctx context.Context)
}

// destination is the side that a copier writes.
type destination interface {
	side
	// admit comes after the first connect, and before the first write.
	admit(ctx context.Context, resumes bool) error
	// instruct tells a tracker of the origin in which form it must read values.
	instruct(t *tracker)
	// equalize writes the keys that differ, and reads them back.
	equalize(ctx context.Context, db int, keys []dumped) error
	// mayEvict reports whether the side is allowed to drop keys after their copy.
	mayEvict() bool
	// notePass says that all keys were compared.
	notePass() error

	// checkApplication returns an error if the origin has run commands that this side lacks, and compares the rest.
	checkApplication(ctx context.Context, ignore []string) (findings, error)
	// copyLibraries makes the libraries those of the origin, or refuses them.
	copyLibraries(ctx context.Context, refused refusals) error
	// review returns the findings that may have changed since checkApplication, such as those of users.
	review(ctx context.Context) (findings, error)
	// confirm returns an error if the trackers no longer lead to the servers that the application will use.
	confirm(ctx context.Context) error
}

// links are the trackers of a side.
type links []*tracker

func (l *links) trackers() []*tracker { return *l }

func (l *links) disconnect() {
	for _, t := range *l {
		t.close()
	}
	*l = nil
}

func (l *links) awaitNotices(context.Context) (err error) {
	for _, t := range *l {
		err = cmp.Or(err, t.awaitNotices())
	}
	return err
}

// plainReaderOf returns the reader that asks each tracker for the keys of its shard.
func plainReaderOf(s side) plainReader {
	return func(db int, names [][]byte) (all []reading, err error) {
		byName := map[string]reading{}
		for _, t := range s.trackers() {
			own := t.ownNames(names)
			readings, err := readPlainly(t.Conn, t.dbs.own(db), own)
			if err != nil {
				return nil, err
			}
			for i, name := range own {
				byName[string(name)] = readings[i]
			}
		}
		for _, name := range names {
			all = append(all, byName[string(name)])
		}
		return all, nil
	}
}

// redisSide is what a Redis does at either end.
type redisSide struct {
	links
	c       *copier
	servers *source
}

func (r *redisSide) open(ctx context.Context, shards []*shard) error {
	for _, shard := range shards {
		t, err := r.servers.track(ctx, shard, &r.c.noticed)
		if err != nil {
			return err
		}
		r.links = append(r.links, t)
	}
	return nil
}

// track opens a tracker for the master of a shard.
func (s *source) track(ctx context.Context, of *shard, to *notices) (*tracker, error) {
	a := s.address.At(of.host)
	conn, err := client.Dial(ctx, a)
	if err != nil {
		return nil, err
	}
	return openTracker(ctx, conn, a, of, s.selection, to)
}

func (r *redisSide) takeStock() (s stock, err error) {
	for _, t := range r.links {
		dbs, keys, failed := t.dbs.used(t.Conn)
		s.dbs, s.keys, err = append(s.dbs, dbs...), s.keys+keys, cmp.Or(err, failed)
	}
	return s, err
}

// checkMasters returns an error unless the trackers are those of some shards.
func (r *redisSide) checkMasters(shards []*shard) error {
	if !slices.EqualFunc(shards, r.links, func(s *shard, t *tracker) bool { return *s == *t.shard }) {
		return errors.New("the masters of Redis have changed")
	}
	return nil
}

// clusterSide is what a cluster does at either end.
type clusterSide struct {
	links
	c       *copier
	cluster *target
	name    string
	absent  error // see stock
}

func (k *clusterSide) String() string { return k.name }

func (k *clusterSide) node() *tracker { return k.links[0] }

// doubt has none, because a cluster tells of every change.
func (k *clusterSide) doubt() (string, error) { return "", nil }

// track opens a tracker for any node.
func (t *target) track(ctx context.Context, to *notices) (*tracker, error) {
	conn, host, err := t.dial(ctx)
	if err != nil {
		return nil, err
	}
	return openTracker(ctx, conn, t.address.At(host), oneShard(host)[0], t.dbs.Selection, to)
}

// surveyMembers chooses the level of reads. They ask all replicas, because a write can be reported before a majority
// has it. While a member is down or is being filled they ask a majority, so its return needs a pass.
func (k *clusterSide) surveyMembers() error {
	absent, level := k.cluster.allUp(k.node().Conn), "all"
	if isInDoubt := k.c.surveyed.IsZero() || k.absent != nil; isInDoubt && absent == nil {
		absent = allAnswer(k.node().Conn)
	}
	switch {
	case isReply(absent) && passes(absent):
		level = "quorum"
	case absent != nil:
		return absent
	}
	if _, err := k.node().Do("QUORUM", "SET", "R", level); err != nil {
		return err
	}
	if k.absent != nil && absent == nil {
		k.c.noticed.reset()
	}
	k.absent = absent
	return nil
}

func (k *clusterSide) survey(context.Context) (stock, error) {
	if err := k.surveyMembers(); err != nil {
		return stock{}, err
	}
	dbs, keys, err := k.node().dbs.counted(k.node().Conn)
	return stock{dbs, keys, k.absent}, err
}
