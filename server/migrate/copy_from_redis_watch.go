package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"kvstore/resp/client"
)

// quietFor is how long a source that is not paused must be without a write before the cut-over.
const quietFor = time.Second

// redisHandover holds a Redis as a follower's cut-over does. After that, any notice but one of expiry is a late write.
type redisHandover struct {
	hold
	origin  *fromRedis
	isWrite writeFlags
	writes  []counts // of each master at the cut-over; nil if they are unknown
}

func (h *redisHandover) begin(ctx context.Context) error {
	if err := h.hold.begin(ctx); err != nil || h.length > 0 {
		return keepingLinks(err)
	}
	return sleep(ctx, quietFor)
}

func (h *redisHandover) attend(ctx context.Context) { h.pause.Attend(ctx, h.length) }

func (h *redisHandover) release(ctx context.Context) { h.pause.Release(ctx) }

func (h *redisHandover) keep(ctx context.Context) error {
	for _, t := range h.origin.links {
		h.writes = append(h.writes, h.isWrite.knownWrites(t.Conn))
	}
	return keepingLinks(h.hold.keep(ctx))
}

func (h *redisHandover) watch(ctx context.Context) (bool, error) {
	var attendant sync.WaitGroup
	defer attendant.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	attendant.Go(func() { h.attend(ctx) })
	for endings := make([]ending, len(h.writes)); ; {
		_ = sleep(ctx, 2*statusInterval)
		running, blind := h.countRunning(ctx, endings)
		interrupted := ctx.Err() != nil
		switch err := h.judgeNotices(ctx); {
		case err != nil || interrupted:
			return false, err
		case blind != nil || running == 0:
			return blind == nil, blind
		}
	}
}

// countRunning collects the last notices, and returns the number of shards that still have a server.
func (h *redisHandover) countRunning(ctx context.Context, endings []ending) (running int, _ error) {
	_ = h.origin.noticeSilentChanges() // a Redis Cluster refuses keys once a master has stopped
	if err := h.checkMasters(ctx); err != nil {
		return 0, err
	}
	for i, t := range h.origin.links {
		_, lost := t.Do("PING") // tracking ends with this connection
		if isReply(lost) {
			lost = nil
		}
		lost = cmp.Or(t.awaitNotices(), lost)
		g := h.from.groups[i]
		master, noMaster := g.Master(ctx)
		switch {
		case noMaster == nil && (lost != nil || master != t.shard.host):
			return 0, lostSight(fmt.Errorf("%s runs as a master, and its notices do not arrive", master))
		case lost == nil:
			if v, _ := g.Survey(ctx, t.shard.host); len(v.Rivals) > 0 && !h.from.clustered {
				return 0, lostSight(twoMasters(v))
			}
		default:
			if err := endings[i].check(ctx, g, h.origin.c.notes); err == errSourceGone {
				continue
			} else if err != nil {
				return 0, err
			}
		}
		running++
	}
	return running, nil
}

// judgeNotices returns an error if the notices show a write.
func (h *redisHandover) judgeNotices(ctx context.Context) (err error) {
	const advice = "point all clients at kvstore, and repeat these writes there"
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), blindFor)
	defer cancel()
	names, _, all := h.origin.c.noticed.take()
	if all {
		return errors.New("the source has flushed or swapped databases after the cut-over, or has reset its statistics\n" + advice)
	}
	var late examples
	var noticed [][]byte
	for _, name := range slices.Sorted(slices.Values(names)) {
		noticed = append(noticed, []byte(name))
	}
	for i, t := range h.origin.links {
		if own := t.ownNames(noticed); len(own) > 0 {
			err = cmp.Or(err, h.judgeShard(ctx, i, own, &late))
		}
	}
	switch {
	case late.n > 0:
		return fmt.Errorf("the source has taken writes after the cut-over, which kvstore lacks: %s\n%s", &late, advice)
	case err != nil:
		return lostSight(err)
	}
	return nil
}

// judgeShard adds the keys of a shard that have not just expired. Unless the statistics prove that no client has
// written, those are the keys that have never had a TTL, and those in which the target differs.
func (h *redisHandover) judgeShard(ctx context.Context, shard int, names [][]byte, late *examples) error {
	to, how := h.origin.target.session(ctx), comparison{}
	defer to.close()
	read := func(_ int, names [][]byte) ([]dumped, error) { return missingKeys(names), nil }
	if t, stopped := h.from.track(ctx, h.origin.links[shard].shard, nil); stopped == nil {
		defer t.close()
		if now := h.isWrite.knownWrites(t.Conn); now != nil && maps.Equal(now, h.writes[shard]) {
			return nil
		}
		t.readFor(to.target)
		read, how.tolerance = t.read, t.deadlines.tolerance()
	}
	var unclear [][]byte
	for _, name := range names {
		if h.origin.c.expiring.mayExpire(string(name)) {
			unclear = append(unclear, name)
		} else {
			late.add(key{name: string(name)})
		}
	}
	for _, db := range h.origin.c.dbs {
		keys, err := read(db, unclear)
		var values []value
		for _, d := range keys {
			if to.refuseKey(key{db, string(d.name)}) == nil {
				values = append(values, d.value)
			}
		}
		if err == nil && len(values) > 0 {
			err = to.retry(func(c *client.Conn) error {
				differ, err := how.differing(c, db, values)
				for i := 0; i < len(differ) && err == nil; i++ {
					late.add(key{db, string(differ[i].name)})
				}
				return err
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
