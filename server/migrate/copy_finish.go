package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// cutOver makes both sides equal while the origin holds its writes. With Scan it publishes nothing.
func (b *copying) cutOver(ctx context.Context, r request, result *answer, publish func(answer)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.note(b.conclude(ctx, r, result, publish))
}

// conclude is the cut-over. The caller holds mu.
func (b *copying) conclude(ctx context.Context, r request, result *answer, publish func(answer)) (err error) {
	if s := b.status(); s.Phase != PhaseFollowing || s.Problem != "" {
		return errNotNow
	}
	c := b.copier
	h, err := c.from.plan(ctx, r.Pause)
	if err != nil {
		return err
	}
	accepted := slices.Concat(r.Accept, b.Accept)
	found, err := c.to.checkApplication(ctx, slices.Concat(r.Ignore, b.Ignore))
	if err != nil {
		return err
	}
	took, err := c.rehearse(ctx)
	if err != nil {
		return err
	}
	if _, err := b.leftOut(ctx); err != nil {
		return err
	}
	if _, err := c.judge(found, accepted); err != nil {
		return err
	}
	if err := c.sample.rehearse(c.witnesses()); err != nil {
		return err
	}
	if r.Pause > 0 {
		if err := b.announce(ctx, r, forecast(took, &c.large), publish); err != nil {
			return err
		}
	}
	defer func() {
		if err != nil {
			h.release(ctx)
		}
	}()
	if err := h.begin(ctx); err != nil {
		return err
	}
	if err := c.settle(ctx, r.Pause > 0); err != nil {
		return err
	}
	if result.LeftOut, err = b.leftOut(ctx); err != nil {
		return err
	}
	late, err := c.to.review(ctx)
	found.add(late)
	warnings, unaccepted := c.judge(found, accepted)
	if err := cmp.Or(err, unaccepted); err != nil {
		return err
	}
	result.Advice = warnings + h.nextStep()
	if b.Databases.isOne && !b.Scan {
		result.Advice = fmt.Sprintf("warning: this %s cannot tell later writes to its database from those to others, and does not watch for them; end it with Ctrl-C\n", b.noun) + result.Advice
	}
	if err := h.keep(ctx); err != nil {
		return err
	}
	if err := c.confirm(ctx); err != nil || b.Scan {
		return err
	}
	if err := b.stillWanted(r); err != nil {
		return err
	}
	b.record.Finished = true
	if err := writeJSON(b.path(recordFile), b.record, true); err != nil {
		return afterRecord{fatal{fmt.Errorf("the last step of the cut-over has failed; do not switch, delete %s, and begin again with --replace: %w", b.Dir, err)}}
	}
	c.to.disconnect()
	b.switched = h
	return nil
}

// judge is findings.judge for some findings, and for those of the keys as they are now.
func (c *copier) judge(others findings, accepted []string) (warnings string, err error) {
	all := c.losses.findings(c.to.String())
	all.add(c.siblings.findings())
	all.add(others)
	return all.judge(accepted)
}

// leftOut lists what the destination lacks. Without Skip, a refusal is an error.
func (b *copying) leftOut(ctx context.Context) (string, error) {
	c, refused := b.copier, refusals{}
	if err := c.to.copyLibraries(ctx, refused); err != nil {
		return "", err
	}
	for k, why := range c.refused {
		refused.add(why, k)
	}
	for k := range c.siblings.keys {
		refused.add(errSiblings, k)
	}
	switch {
	case len(refused) == 0:
		return "", nil
	case b.Skip:
		return "left out:\n" + refused.String(), nil
	}
	return "", fatal{fmt.Errorf("the target cannot take these; --skip of the %s leaves them out:\n%s", b.noun, refused)}
}

// catchUp copies all that was written before the call. It returns an error if that needs a pass.
func (c *copier) catchUp(ctx context.Context) error {
	err := cmp.Or(c.from.awaitNotices(ctx), c.to.awaitNotices(ctx))
	if err == nil {
		err = cmp.Or(c.survey(ctx), c.takeNotices())
	}
	switch {
	case err != nil || c.absent != nil:
		return cmp.Or(err, c.absent)
	case len(c.pass) > 0:
		return waitingFor("another comparison of all keys")
	}
	return c.drain(ctx)
}

// rehearse does the work of the pause before it, and tries the refused keys again. The second round has only the
// keys that keep changing, so it takes about as long as the one in the pause.
func (c *copier) rehearse(ctx context.Context) (took time.Duration, err error) {
	for k := range c.refused {
		c.queue = append(c.queue, k.name)
	}
	if err := c.siblings.checkEmpty(c.from.trackers()[0], c.dbs); err != nil {
		return 0, err
	}
	for k := range c.siblings.keys { // a sibling expires without a notice
		c.queue = append(c.queue, k.name)
	}
	if err := c.catchUp(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	err = c.catchUp(ctx)
	for k, why := range c.refused {
		if why == errChanged { // only the pause can judge a key that is read in pages
			delete(c.refused, k)
			c.noticed.add(k.name)
		}
	}
	return time.Since(began), err
}

// settle makes the keys equal once the writes under way have ended.
func (c *copier) settle(ctx context.Context, paused bool) error {
	if err := c.catchUp(ctx); err != nil {
		return err
	}
	if !paused && c.changed.n > 0 {
		return c.stillChanging()
	}
	for _, s := range []side{c.from, c.to} {
		switch why, err := s.doubt(); {
		case err != nil:
			return err
		case why != "":
			fmt.Fprintf(c.notes, "%s, so all keys are compared again\n", why)
			c.beginPass()
			return c.drain(ctx)
		}
	}
	return nil
}

// doubtByCounts is side.doubt for a Redis at which SWAPDB may have run unseen.
func (c *copier) doubtByCounts() (why string, err error) {
	if same, err := c.haveSameCounts(); same || err != nil {
		return "", err
	}
	return "the counts of keys differ or are unknown", nil
}

// haveSameCounts compares the numbers of keys without deadlines. Each side counts expired keys for some time.
func (c *copier) haveSameCounts() (bool, error) {
	surplus, excused := map[int]int64{}, map[int]int64{}
	for _, t := range c.trackers() {
		info, err := t.Info("keyspace")
		if isDenial(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		for _, db := range c.dbs {
			line := info["db"+strconv.Itoa(t.dbs.own(db))]
			keys, _ := strconv.ParseInt(property(line, "keys"), 10, 64)
			expiring, _ := strconv.ParseInt(property(line, "expires"), 10, 64)
			fields, _ := strconv.ParseInt(cmp.Or(property(line, "subexpiry"), property(line, "keys_with_volatile_items")), 10, 64)
			if t.isNode {
				surplus[db] += keys - expiring
			} else { // kvstore counts a hash as expiring if all its fields do
				surplus[db], excused[db] = surplus[db]-(keys-expiring-fields), excused[db]+fields
			}
		}
	}
	for k := range c.refused {
		excused[k.db]++
	}
	for db, n := range surplus {
		if max(n, -n) > excused[db] {
			return false, nil
		}
	}
	return true, nil
}

func (c *copier) witnesses() witnesses {
	return witnesses{plainReaderOf(c.from), plainReaderOf(c.to), c.to.mayEvict()}
}

// confirm checks the sample, and that nothing has happened since settle.
func (c *copier) confirm(ctx context.Context) error {
	if err := c.to.confirm(ctx); err != nil {
		return err
	}
	ofSample := c.sample.confirm(c.witnesses())
	if err := c.catchUp(ctx); err != nil || c.changed.n == 0 {
		return cmp.Or(err, ofSample)
	}
	return c.stillChanging() // which explains a difference in the sample
}

func (c *copier) stillChanging() error {
	return fatal{fmt.Errorf("these keys still change in %s or in %s: %s; stop the writers, and repeat the command", c.from, c.to, &c.changed)}
}
