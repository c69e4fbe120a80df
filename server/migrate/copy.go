package migrate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"kvstore/server/rdb"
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

// copier makes the keys of a destination equal to those of an origin. It belongs to one goroutine at a time.
//
// Invariant: once the pass is over, a key of dbs differs only if it is refused, or if its name is in the queue,
// among the notices, or on its way there, or if the next survey finds the change.
type copier struct {
	from  origin
	to    destination
	notes io.Writer

	isConnected bool
	dbs         []int // that have had keys on either side since the trackers were opened
	absent      error // see stock
	surveyed    time.Time

	noticed     notices
	queue       []string // names that were taken from the notices
	queuedSince time.Time
	pass        []scan // what is left of it
	keys, total int64  // of the pass
	resting     map[string]time.Time

	streams  streamMarks   // as they were copied
	expiring expiringNames // nil in an export

	sample   *sample
	refused  map[key]error
	siblings siblings
	losses   losses
	warned   map[string]bool // the reasons of refusals
	changed  examples        // the keys that have differed in this round of drain
	large    examples        // the large keys of that round
}

// scan is a part of a pass: the keys of a database at one server.
type scan struct {
	at       *tracker
	db       int
	cursor   string
	ofOrigin bool
}

// newCopier returns a copier without its sides.
func newCopier(notes io.Writer) *copier {
	return &copier{notes: notes, sample: newSample(), resting: map[string]time.Time{}, warned: map[string]bool{}}
}

func (c *copier) trackers() []*tracker { return slices.Concat(c.from.trackers(), c.to.trackers()) }

// connect opens all trackers, and then begins a pass.
func (c *copier) connect(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			c.disconnect()
		}
	}()
	if err := c.to.connect(ctx); err != nil { // first, so that a guard watches while the origin is down
		return err
	}
	if err := c.from.connect(ctx); err != nil {
		return err
	}
	for _, t := range c.from.trackers() {
		if c.to.instruct(t); t.untracked != nil {
			return fmt.Errorf("track the keys of %s: %w", t.shard.host, t.untracked)
		}
	}
	c.isConnected, c.dbs, c.streams, c.surveyed = true, nil, nil, time.Time{}
	if err := c.survey(ctx); err != nil {
		return err
	}
	c.beginPass()
	return nil
}

func (c *copier) disconnect() {
	c.from.disconnect()
	c.to.disconnect()
	c.isConnected = false
}

// recoverFrom ends the trackers after an error that may have cost notices or writes. A key whose type changes while it
// is read in pages answers WRONGTYPE.
func (c *copier) recoverFrom(err error) {
	c.surveyed = time.Time{}
	if !isReply(err) || !passes(err) && !isWrongType(err) {
		c.disconnect()
	}
}

// survey looks at both sides, and adds new databases to the pass.
func (c *copier) survey(ctx context.Context) error {
	held, err := c.to.survey(ctx)
	if err != nil {
		return err
	}
	wanted, err := c.from.survey(ctx)
	if err != nil {
		return err
	}
	for _, db := range slices.Concat(wanted.dbs, held.dbs) {
		if !slices.Contains(c.dbs, db) { // the notices of its keys were in vain
			c.dbs = append(c.dbs, db)
			c.addToPass(db)
		}
	}
	maps.DeleteFunc(c.resting, func(_ string, until time.Time) bool { return time.Now().After(until) })
	c.absent, c.total, c.surveyed = cmp.Or(wanted.absent, held.absent), wanted.keys, time.Now()
	return nil
}

// beginPass puts all keys in doubt.
func (c *copier) beginPass() {
	c.pass, c.keys, c.refused, c.losses, c.streams = nil, 0, map[key]error{}, losses{}, streamMarks{}
	c.siblings = siblings{keys: map[key]bool{}}
	for _, db := range c.dbs {
		c.addToPass(db)
	}
}

func (c *copier) addToPass(db int) {
	for _, t := range c.trackers() {
		if t.dbs.has(db) {
			c.pass = append(c.pass, scan{t, db, "0", slices.Contains(c.from.trackers(), t)})
		}
	}
}

// step copies a batch of noticed keys and a batch of the pass. It reports whether more work waits.
func (c *copier) step(ctx context.Context) (busy bool, err error) {
	if !c.isConnected {
		err = c.connect(ctx)
	} else if time.Since(c.surveyed) > surveyInterval {
		err = c.survey(ctx)
	}
	if err == nil && len(c.queue) == 0 {
		err = c.takeNotices()
		c.queue = slices.DeleteFunc(c.queue, c.postpones)
	}
	if err == nil {
		err = c.continueQueue(ctx)
	}
	if err == nil {
		err = c.continuePass(ctx)
	}
	if err == nil && len(c.pass) == 0 {
		err = c.to.notePass()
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
func (c *copier) continueQueue(ctx context.Context) error {
	var names [][]byte
	for _, name := range c.queue[:min(len(c.queue), batchKeys)] {
		names = append(names, []byte(name))
	}
	for _, db := range c.dbs {
		if _, err := c.copy(ctx, db, names); err != nil {
			return err
		}
	}
	c.queue = c.queue[len(names):]
	return nil
}

// continuePass copies the next pages of the pass, until they have had a batch of keys.
func (c *copier) continuePass(ctx context.Context) (err error) {
	const perPage = batchKeys / 50 // so that empty pages end it too
	for done := 0; err == nil && done < batchKeys && len(c.pass) > 0; {
		var keys int
		keys, err = c.copyPage(ctx, &c.pass[0])
		done += perPage + keys
	}
	return err
}

// copyPage copies the next page of a scan, and returns its length. Of the keys of the destination it takes only those
// that the origin lacks.
func (c *copier) copyPage(ctx context.Context, s *scan) (keys int, err error) {
	names, next, err := c.nextPage(s)
	if keys = len(names); err == nil && !s.ofOrigin {
		names, err = c.lacking(s.db, names)
	}
	var found int64
	if err == nil {
		found, err = c.copy(ctx, s.db, names)
	}
	if err != nil {
		return 0, whileFilling(err)
	}
	if s.ofOrigin {
		c.keys += found
	}
	s.cursor = next
	if next == "0" {
		c.pass = c.pass[1:]
	}
	return keys, nil
}

func (c *copier) nextPage(s *scan) (names [][]byte, next string, err error) {
	if s.ofOrigin {
		return c.siblings.scanPage(s.at, s.db, s.cursor)
	}
	return scanPage(s.at.Conn, s.at.dbs.own(s.db), s.cursor)
}

// lacking returns the names of the keys that the origin lacks.
func (c *copier) lacking(db int, names [][]byte) (all [][]byte, err error) {
	for _, t := range c.from.trackers() {
		some, failed := t.lacking(db, t.ownNames(names))
		all, err = append(all, some...), cmp.Or(err, failed)
	}
	return all, err
}

// copy makes keys of a database equal, and returns how many of them the origin has.
func (c *copier) copy(ctx context.Context, db int, all [][]byte) (found int64, _ error) {
	for _, t := range c.from.trackers() {
		for names := t.ownNames(all); len(names) > 0; {
			began := time.Now()
			keys, err := t.readSome(db, names)
			if err == nil {
				found += countFound(keys)
				err = c.siblings.check(t, db, keys)
			}
			if err == nil {
				err = c.to.equalize(ctx, db, keys)
			}
			if err != nil {
				return 0, err
			}
			c.remember(db, keys)
			c.rest(db, keys, time.Since(began))
			names = names[len(keys):]
		}
	}
	return found, nil
}

func countFound(keys []dumped) (n int64) {
	for i := range keys {
		if keys[i].exists() || keys[i].refused != nil {
			n++
		}
	}
	return n
}

// remember notes which of the copied keys are streams, and which may expire. It offers them to the sample.
func (c *copier) remember(db int, keys []dumped) {
	for i := range keys {
		d, k := &keys[i], key{db, string(keys[i].name)}
		c.sample.note(k, &d.value, c.refused[k] == nil && c.losses[k] == nil)
		if delete(c.streams, k); d.kind == rdb.Stream {
			c.streams[k] = d.mark
		}
		if mayExpire := d.deadline != 0 || d.expiring; mayExpire && c.expiring != nil {
			c.expiring.expires(k.name)
		}
	}
}

// refuse notes why a key is left out, or that it is not. It warns of each reason once.
func (c *copier) refuse(k key, why error) {
	if delete(c.refused, k); why == nil {
		return
	}
	c.refused[k] = why
	if !c.warned[why.Error()] && len(c.warned) < mostReasons {
		c.warned[why.Error()] = true
		fmt.Fprintf(c.notes, "warning: %s cannot take %s: %v\n", c.to, k, why)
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
func (c *copier) drain(ctx context.Context) (err error) {
	c.changed, c.large = examples{}, examples{}
	for err == nil && len(c.queue) > 0 {
		err = c.continueQueue(ctx)
	}
	for err == nil && len(c.pass) > 0 {
		err = c.continuePass(ctx)
	}
	return err
}

func (c *copier) status() Status {
	names, bytes := c.noticed.size()
	s := Status{Phase: PhaseFollowing, Keys: c.keys, TotalKeys: c.total, Suspect: names + len(c.queue), LagBytes: int64(bytes)}
	if !c.isConnected || len(c.pass) > 0 {
		s.Phase = PhaseComparing
	}
	if len(c.queue) > 0 {
		s.LagSeconds = time.Since(c.queuedSince).Round(statusInterval).Seconds()
	}
	return s
}
