package migrate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"kvstore/resp/client"
)

const (
	// surveyInterval is the time between two looks at the members and the databases.
	surveyInterval = time.Second
	// restFactor is how many times the time of its last copy a key waits for the next one. So a large key that
	// keeps changing takes a small share of the time.
	restFactor = 10
	// leastRest is the shortest wait that is worth remembering.
	leastRest = statusInterval
)

// copier makes the keys of Redis equal to those of kvstore. It belongs to one goroutine at a time.
//
// Invariant: once the pass is over, a key of dbs differs only if it is refused, or if its name is in the queue,
// among the notices, or on its way there.
type copier struct {
	from  *target
	to    *source
	notes io.Writer
	guard *guard

	kvstore  *tracker   // nil without a connection
	redis    []*tracker // one for each master
	dbs      []int      // that have had keys on either side since the trackers were opened
	absent   error      // says which members are down, or that one is being filled
	surveyed time.Time

	noticed     notices
	queue       []string // names that were taken from the notices
	queuedSince time.Time
	pass        []scan // what is left of it
	keys, total int64  // of the pass
	resting     map[string]time.Time

	refused map[key]error
	losses  losses
	warned  map[string]bool // the reasons of refusals
	changed examples        // the keys that have differed in this round of drain
	large   examples        // the large keys of that round
}

// scan is a part of a pass: the keys of a database at one server.
type scan struct {
	at     *tracker
	db     int
	cursor string
}

func newCopier(from *target, to *source, notes io.Writer) *copier {
	return &copier{from: from, to: to, notes: notes, resting: map[string]time.Time{}, warned: map[string]bool{}}
}

func (c *copier) trackers() []*tracker { return append([]*tracker{c.kvstore}, c.redis...) }

// connect opens all trackers, and then begins a pass.
func (c *copier) connect(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			c.disconnect()
		}
	}()
	if err := c.connectRedis(ctx); err != nil {
		return err
	}
	conn, host, err := c.from.dial(ctx)
	if err == nil {
		c.kvstore, err = openTracker(ctx, conn, c.from.address.At(host), &c.noticed)
	}
	if err != nil {
		return err
	} else if c.kvstore.untracked != nil {
		return fmt.Errorf("track the keys of %s: %w", c.from.address.At(host), c.kvstore.untracked)
	}
	if slices.ContainsFunc(c.redis, func(t *tracker) bool { return t.valkey }) {
		c.kvstore.dump = "DUMP-VALKEY"
	}
	c.dbs, c.surveyed = nil, time.Time{}
	if err := c.survey(); err != nil {
		return err
	}
	c.beginPass()
	return nil
}

// connectRedis comes before the connection to kvstore, so that the guard watches while all nodes are down.
func (c *copier) connectRedis(ctx context.Context) error {
	shards, err := c.to.layout(ctx)
	if err != nil {
		return err
	}
	for _, shard := range shards {
		a := c.to.address.At(shard.host)
		conn, err := client.Dial(ctx, a)
		if err != nil {
			return err
		}
		redis, err := openTracker(ctx, conn, a, &c.noticed)
		if err != nil {
			return err
		}
		redis.shard, c.redis = shard, append(c.redis, redis)
	}
	return c.guard.meet(ctx, c.to, c.redis)
}

func (c *copier) disconnect() {
	for _, t := range c.trackers() {
		t.close()
	}
	c.kvstore, c.redis = nil, nil
}

// recoverFrom ends the trackers after an error that may have cost notices or writes. A key whose type changes while it
// is read in pages answers WRONGTYPE.
func (c *copier) recoverFrom(err error) {
	c.surveyed = time.Time{}
	if !isReply(err) || !passes(err) && !isWrongType(err) {
		c.disconnect()
	}
}

// survey looks at the members and the databases. Reads ask all replicas, because a write can be reported before a
// majority has it. While a member is down or is being filled they ask a majority, so its return needs a pass.
func (c *copier) survey() error {
	if err := c.guard.rest(c.redis); err != nil {
		return err
	}
	absent, level := c.from.allUp(c.kvstore.Conn), "all"
	if isInDoubt := c.surveyed.IsZero() || c.absent != nil; isInDoubt && absent == nil {
		absent = allAnswer(c.kvstore.Conn)
	}
	switch {
	case isReply(absent) && passes(absent):
		level = "quorum"
	case absent != nil:
		return absent
	}
	if _, err := c.kvstore.Do("QUORUM", "SET", "R", level); err != nil {
		return err
	}
	if c.absent != nil && absent == nil {
		c.noticed.reset()
	}
	c.absent = absent
	dbs, total, err := countKeys(c.kvstore.Conn, c.kvstore.databases)
	for _, redis := range c.redis {
		used, _, failed := usedDatabases(redis.Conn, redis.databases)
		dbs, err = append(dbs, used...), cmp.Or(err, failed)
	}
	if err != nil {
		return err
	}
	for _, db := range dbs {
		if db < c.kvstore.databases && !slices.Contains(c.dbs, db) { // the notices of its keys were in vain
			c.dbs = append(c.dbs, db)
			c.addToPass(db)
		}
	}
	maps.DeleteFunc(c.resting, func(_ string, until time.Time) bool { return time.Now().After(until) })
	c.total, c.surveyed = total, time.Now()
	return nil
}

// beginPass puts all keys in doubt.
func (c *copier) beginPass() {
	c.pass, c.keys, c.refused, c.losses = nil, 0, map[key]error{}, losses{}
	for _, db := range c.dbs {
		c.addToPass(db)
	}
}

func (c *copier) addToPass(db int) {
	for _, t := range c.trackers() {
		if db < t.databases {
			c.pass = append(c.pass, scan{t, db, "0"})
		}
	}
}

// step copies a batch of noticed keys and a batch of the pass. It reports whether more work waits.
func (c *copier) step(ctx context.Context) (busy bool, err error) {
	if c.kvstore == nil {
		err = c.connect(ctx)
	} else if time.Since(c.surveyed) > surveyInterval {
		err = c.survey()
	}
	if err == nil && len(c.queue) == 0 {
		err = c.takeNotices()
		c.queue = slices.DeleteFunc(c.queue, c.postpones)
	}
	if err == nil {
		err = c.continueQueue()
	}
	if err == nil {
		err = c.continuePass()
	}
	if err == nil && len(c.pass) == 0 {
		err = c.guard.notePass()
	}
	return len(c.queue)+len(c.pass) > 0, err
}

// takeNotices adds the noticed names to the queue.
func (c *copier) takeNotices() (err error) {
	names, since, all := c.noticed.take()
	c.queue, c.queuedSince = append(c.queue, names...), since
	if all {
		c.beginPass()
	}
	for _, t := range c.trackers() {
		err = cmp.Or(err, t.hears())
	}
	return err
}

// postpones puts a name back while its key rests.
func (c *copier) postpones(name string) bool {
	rests := time.Now().Before(c.resting[name])
	if rests {
		c.noticed.add(name)
	}
	return rests
}

// continueQueue copies the first keys of the queue. A notice names no database, so it tries each.
func (c *copier) continueQueue() error {
	var names [][]byte
	for _, name := range c.queue[:min(len(c.queue), batchKeys)] {
		names = append(names, []byte(name))
	}
	for _, db := range c.dbs {
		if err := c.copy(db, names); err != nil {
			return err
		}
	}
	c.queue = c.queue[len(names):]
	return nil
}

// continuePass copies the next pages of the pass, until they have had a batch of keys.
func (c *copier) continuePass() (err error) {
	const perPage = batchKeys / 50 // so that empty pages end it too
	for done := 0; err == nil && done < batchKeys && len(c.pass) > 0; {
		var keys int
		keys, err = c.copyPage(&c.pass[0])
		done += perPage + keys
	}
	return err
}

// copyPage copies the next page of a scan, and returns its length. Of the keys of Redis it takes only those that
// kvstore lacks.
func (c *copier) copyPage(s *scan) (keys int, err error) {
	names, next, err := scanPage(s.at.Conn, s.db, s.cursor)
	if keys = len(names); err == nil && s.at != c.kvstore {
		names, err = c.lacking(s.db, names)
	}
	if err == nil {
		err = c.copy(s.db, names)
	}
	if err != nil {
		return 0, whileFilling(err)
	}
	if s.at == c.kvstore {
		c.keys += int64(keys)
	}
	s.cursor = next
	if next == "0" {
		c.pass = c.pass[1:]
	}
	return keys, nil
}

// lacking returns the names of the keys that kvstore may lack.
func (c *copier) lacking(db int, names [][]byte) (lacking [][]byte, err error) {
	var commands client.Commands
	for _, name := range names {
		commands.Begin("EXISTS", 1).Arg(name)
	}
	if err := c.kvstore.use(db); err != nil {
		return nil, err
	}
	err = c.kvstore.Exchange(&commands, func(i int, r client.Reply) {
		if r.Int != 1 {
			lacking = append(lacking, names[i])
		}
	})
	return lacking, err
}

// copy makes keys of a database equal.
func (c *copier) copy(db int, names [][]byte) error {
	for len(names) > 0 {
		began := time.Now()
		keys, err := c.kvstore.readSome(db, names)
		for _, redis := range c.redis {
			if err == nil {
				err = c.copyTo(redis, db, redis.own(keys))
			}
		}
		if err != nil {
			return err
		}
		c.rest(db, keys, time.Since(began))
		names = names[len(keys):]
	}
	return nil
}

// copyTo writes the keys that differ at a master, and reads them back.
func (c *copier) copyTo(redis *tracker, db int, keys []dumped) error {
	if db >= redis.databases {
		for _, d := range keys {
			if d.exists() {
				d.refused = errNoDatabase
			}
			c.refuse(key{db, string(d.name)}, d.refused)
		}
		return nil
	}
	held, err := redis.read(db, namesOf(keys))
	if err != nil {
		return err
	}
	var differ []dumped
	for i := range keys {
		want, k := &keys[i], key{db, string(keys[i].name)}
		c.refuse(k, want.refused)
		c.losses.set(k, want.lossInRedis())
		if held[i].isCopyOf(want, redis.deadlines.tolerance()) {
			continue
		}
		same, err := held[i].resembles(want, redis.deadlines.tolerance())
		if err == nil && !same && held[i].exists() {
			err = c.guard.mayReplace(k)
		}
		if err != nil {
			return err
		}
		if differ = append(differ, *want); !same {
			c.changed.add(k)
		}
	}
	if len(differ) == 0 {
		return nil
	}
	var refused map[string]error
	err = c.guard.write(redis, func() (err error) {
		refused, err = redis.restore(db, differ)
		return err
	})
	if err != nil {
		return err
	}
	if held, err = redis.read(db, namesOf(differ)); err != nil {
		return err
	}
	for i := range differ {
		k := key{db, string(differ[i].name)}
		switch same, err := held[i].resembles(&differ[i], redis.deadlines.tolerance()); {
		case err != nil:
			return err
		case refused[k.name] != nil:
			c.refuse(k, refused[k.name])
		case !same:
			c.refused[k] = errChanged // without a warning: a key that is read in pages may just have changed
		}
	}
	return nil
}

// refuse notes why a key is left out, or that it is not. It warns of each reason once.
func (c *copier) refuse(k key, why error) {
	if delete(c.refused, k); why == nil {
		return
	}
	c.refused[k] = why
	if !c.warned[why.Error()] && len(c.warned) < mostReasons {
		c.warned[why.Error()] = true
		fmt.Fprintf(c.notes, "warning: Redis cannot take %s: %v\n", k, why)
	}
}

// rest divides the time of a copy among its keys by their sizes, and lets the dear ones wait.
func (c *copier) rest(db int, keys []dumped, took time.Duration) {
	size := func(d *dumped) float64 {
		const perKey, perElement = 256, 16
		return float64(perKey + perElement*d.digest.elements + d.digest.bytes)
	}
	total := 0.0
	for i := range keys {
		total += size(&keys[i])
	}
	for i := range keys {
		d := &keys[i]
		if wait := time.Duration(restFactor * float64(took) * size(d) / total); wait > leastRest && d.exists() {
			c.resting[string(d.name)] = time.Now().Add(wait)
		}
		if d.digest.elements > batchElements || d.digest.bytes > batchBytes {
			c.large.add(key{db, string(d.name)})
		}
	}
}

// drain works off the queue and the pass. It lets no key rest.
func (c *copier) drain() (err error) {
	c.changed, c.large = examples{}, examples{}
	for err == nil && len(c.queue) > 0 {
		err = c.continueQueue()
	}
	for err == nil && len(c.pass) > 0 {
		err = c.continuePass()
	}
	return err
}

func (c *copier) status() Status {
	names, bytes := c.noticed.size()
	s := Status{Phase: PhaseFollowing, Keys: c.keys, TotalKeys: c.total, Suspect: names + len(c.queue), LagBytes: int64(bytes)}
	if c.kvstore == nil || len(c.pass) > 0 {
		s.Phase = PhaseComparing
	}
	if len(c.queue) > 0 {
		s.LagSeconds = time.Since(c.queuedSince).Round(statusInterval).Seconds()
	}
	return s
}
