package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
)

// scan copies a source that takes no writes. A second pass proves that it has taken none.
func (m *mover) scan(s *session) error {
	isAsked, before := m.Scan, m.countWrites(s.ctx)
	m.Scan = true
	if err := m.makeRoom(s); err != nil {
		return err
	}
	var appliers []*applier
	for shard := range m.from.shards {
		a := newApplier(s.ctx, &follower{mover: m, shard: shard})
		defer a.close()
		a.beginLookout()
		appliers = append(appliers, a)
	}
	keys, err := m.copyAndCompare(appliers)
	if err != nil {
		return err
	}
	refused, lost := refusals{}, losses{}
	for _, a := range appliers {
		a.listRefused(refused)
		maps.Copy(lost, a.losses)
	}
	advice := ""
	if !isAsked { // nobody has said that the writers are stopped
		if writes := surplus(m.countWrites(s.ctx), before, nil, noWritesOfKeys); writes != "" && !m.Databases.isOne { // statistics cover all databases
			return fmt.Errorf("the source has run %s during the copy; stop its writers, and repeat the command with --replace\n%s", writes, compared(keys))
		}
		advice = "the source is neither paused nor watched: switch only if its writers are stopped\n"
	}
	found, err := m.checkApplication(s, m.Ignore, true)
	found.add(lost.findings("kvstore"))
	warnings, unaccepted := found.judge(m.Accept)
	if err := cmp.Or(err, copyLibraries(m.from, s, refused), refused.check(m.notes, m.Skip), unaccepted); err != nil {
		return withCompared(err, keys)
	}
	_, err = fmt.Fprintf(m.Text, "%s%s\n%s%s\n", warnings, compared(keys), advice, PhaseSafe)
	return err
}

// copyAndCompare makes both passes, and compares the sample. It returns the number of keys.
func (m *mover) copyAndCompare(appliers []*applier) (keys int64, err error) {
	for _, step := range []string{"copying", "comparing"} {
		for _, a := range appliers {
			a.beginPass()
			a.refused, a.repaired = map[key]error{}, 0
			if err := a.scan(m.bar(step, 0)); err != nil {
				return 0, err
			}
		}
	}
	repaired := int64(0)
	for _, a := range appliers {
		if err == nil {
			err = a.attestScan()
		}
		keys, repaired = keys+a.pass.keys, repaired+a.repaired
	}
	if repaired > 0 {
		err = fmt.Errorf("the source or kvstore has changed in %s during the copy; stop their writers, and repeat the command with --replace", counted(repaired, "key"))
	}
	if err != nil {
		return keys, withCompared(err, keys)
	}
	return keys, nil
}

// countWrites adds up the writes that the masters show in their statistics.
func (m *mover) countWrites(ctx context.Context) counts {
	all, isWrite := counts{}, writeFlags{}
	for shard := range m.from.shards {
		if c, _, err := m.from.dial(ctx, shard); err == nil {
			for name, n := range isWrite.knownWrites(c) {
				all[name] += n
			}
			c.Close()
		}
	}
	return all
}

// attestScan compares the sample, and the keys that have changed in the target since their comparison.
func (a *applier) attestScan() error {
	if err := cmp.Or(a.verifyNoticed(), a.resolve(func() {})); err != nil {
		return err
	}
	w := a.witnesses()
	return cmp.Or(a.sample.rehearse(w), a.sample.confirm(w))
}

// scan is resolve with a bar.
func (a *applier) scan(bar *bar) error {
	bar.ofKeys = true
	return bar.end(a.resolve(func() {
		bar.total = a.pass.total
		bar.set(a.pass.keys)
	}))
}

// resolve completes the pass, and verifies what that leaves in doubt. It calls progress after each batch.
func (a *applier) resolve(progress func()) (err error) {
	for failures := 0; !a.pass.done || len(a.suspect)+len(a.touched)+len(a.large) > 0; {
		const mostFailures = 60
		if err = sleepUntil(a.ctx, a.calm); err == nil && a.lookout.isDue() {
			err = a.verifyNoticed()
		}
		if err == nil {
			err = cmp.Or(a.verifySome(), a.verifyAll(firstKeys(a.touched)))
		}
		if err == nil {
			err = a.verifyAllLarge()
		}
		if err == nil {
			failures = 0
			progress()
		} else if failures++; failures == mostFailures || isFatal(err) || a.ctx.Err() != nil {
			break
		} else {
			a.stayCalm(a.to.settle)
		}
	}
	return err
}
