package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"kvstore/resp/client"
)

// fromRedis is a Redis without PSYNC as an origin. It sends no notice for SWAPDB, or for what consumers do to a stream.
type fromRedis struct {
	redisSide
	target *target
	dir    string
	file   string // keeps the ID of the process from which each shard was last copied

	streamsDue time.Time // of the next look at their marks
}

func (r *fromRedis) String() string { return "the source" }

func (r *fromRedis) connect(ctx context.Context) error {
	shards, err := r.servers.current(ctx)
	if err == nil {
		err = r.open(ctx, shards)
	}
	if err != nil {
		return err
	}
	var before, now []string
	if err := readJSON(r.file, &before); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return onDisk(err)
	}
	for i, t := range r.links {
		hasNoID := t.run == ""
		if now = append(now, t.process); i < len(before) && (before[i] != t.process || hasNoID) {
			if err := r.admitProcess(t); err != nil {
				return err
			}
		}
	}
	return onDisk(writeJSON(r.file, now, true))
}

// admitProcess returns an error if a pass would destroy the only copy. A server that has restarted empty soon has some
// keys again, so it asks for most of a sample of the copy.
func (r *fromRedis) admitProcess(t *tracker) error {
	node, sampled, lost := r.c.to.trackers()[0], 0, 0
	for _, db := range node.dbs.all() {
		for cursor, enough := "", sampled+batchKeys; cursor != "0" && sampled < enough; {
			names, next, err := scanPage(node.Conn, db, cmp.Or(cursor, "0"))
			if err != nil {
				return whileFilling(err)
			}
			names = t.ownNames(names)
			lacking, err := t.lacking(db, names)
			if err != nil {
				return err
			}
			cursor, sampled, lost = next, sampled+len(names), lost+len(lacking)
		}
	}
	if lost > 0 && 2*lost >= sampled {
		return whichSide(fmt.Sprintf("lacks %d of %s", lost, counted(int64(sampled), "sampled key")), r.dir)
	}
	switch isSnapshot, err := hasOnlyASnapshot(t); {
	case err != nil:
		return err
	case isSnapshot && sampled > 0:
		return whichSide("has only its last snapshot", r.dir)
	}
	fmt.Fprintf(r.c.notes, "warning: the source at %s has restarted or failed over; if it has lost writes, kvstore drops them too\n", t.shard.host)
	return nil
}

// hasOnlyASnapshot reports whether a new process shows that its keys come neither from a log nor from a former master.
func hasOnlyASnapshot(t *tracker) (bool, error) {
	reply, err := t.Do("INFO")
	if isDenial(err) {
		return false, nil
	}
	info := reply.Fields()
	return info["run_id"] != "" && info["aof_enabled"] == "0" && info["second_repl_offset"] == "-1", err
}

func (r *fromRedis) survey(ctx context.Context) (stock, error) {
	shards, err := r.servers.current(ctx)
	if err = cmp.Or(err, r.checkMasters(shards)); err == nil {
		err = r.noticeSilentChanges()
	}
	if err != nil {
		return stock{}, err
	}
	s, err := r.takeStock()
	for _, t := range r.links {
		err = cmp.Or(err, t.dbs.checkReach(t.Conn, r.String(), len(s.dbs) > 0))
	}
	return s, err
}

func (r *fromRedis) awaitNotices(ctx context.Context) error {
	return cmp.Or(r.noticeStreams(), r.links.awaitNotices(ctx))
}

// noticeSilentChanges makes the notices that Redis does not send. Many streams are looked at less often.
func (r *fromRedis) noticeSilentChanges() (err error) {
	for _, t := range r.links {
		err = cmp.Or(err, r.noticeSwaps(t))
	}
	if time.Now().After(r.streamsDue) {
		err = cmp.Or(err, r.noticeStreams())
	}
	return err
}

func (r *fromRedis) noticeStreams() (err error) {
	began := time.Now()
	for _, t := range r.links {
		err = cmp.Or(err, r.c.streams.noticeChanges(t, &r.c.noticed))
	}
	r.streamsDue = time.Now().Add(restFactor * time.Since(began))
	return err
}

// noticeSwaps puts all keys in doubt if a master has counted a SWAPDB, or if a reset of its statistics may hide one.
func (r *fromRedis) noticeSwaps(t *tracker) error {
	reply, err := t.Do("INFO", "commandstats")
	if err != nil && !isDenial(err) {
		return err
	}
	calls := callsOf(reply)
	if t.calls != nil && (calls["swapdb"] != t.calls["swapdb"] || calls["info"] < t.calls["info"]) {
		r.c.noticed.reset()
	}
	t.calls, t.hidesCalls = calls, len(calls) == 0
	return nil
}

// doubt covers SWAPDB at a source without statistics. While only one database is in use, a swap shows as a second one.
func (r *fromRedis) doubt() (string, error) {
	switch {
	case !slices.ContainsFunc(r.links, func(t *tracker) bool { return t.hidesCalls && t.dbs.mayBeSwapped() }):
		return "", nil
	case len(r.c.dbs) > 1, r.servers.selection.isOne:
		return "the source does not show whether SWAPDB has run", nil
	}
	return r.c.doubtByCounts()
}

func (r *fromRedis) plan(ctx context.Context, pause time.Duration) (handover, error) {
	h := &redisHandover{hold: hold{from: r.servers, length: pause}, origin: r, isWrite: writeFlags{}}
	return h, keepingLinks(h.plan(ctx))
}

// keepingLinks returns an error of a hold in a form that costs no pass.
func keepingLinks(err error) error {
	if err == nil || isFatal(err) {
		return err
	}
	return client.Error("TRYAGAIN " + err.Error())
}
