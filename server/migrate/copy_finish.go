package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/server/migrate/group"
)

// ownCommands are those that this package sends to kvstore, and that a Redis may lack.
var ownCommands = strings.Fields("quorum|set dump-valkey ximport xexport pexpiretime hpexpiretime")

// cutOver makes both sides equal while the nodes hold their writes. With Scan it publishes nothing.
func (b *wayBack) cutOver(ctx context.Context, r request, result *answer, publish func(answer)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.note(b.conclude(ctx, r, result, publish))
}

// conclude is the cut-over. The caller holds mu.
func (b *wayBack) conclude(ctx context.Context, r request, result *answer, publish func(answer)) (err error) {
	if s := b.status(); s.Phase != PhaseFollowing || s.Problem != "" {
		return errNotNow
	}
	c := b.copier
	all, err := c.from.findMembers(ctx, c.kvstore.Conn)
	if err != nil {
		return err
	}
	if err := c.checkCommands(ctx, all, slices.Concat(r.Ignore, b.Ignore, ownCommands)); err != nil {
		return err
	}
	took, err := c.rehearse(ctx, all)
	if err != nil {
		return err
	}
	if _, err := b.leftOut(); err != nil {
		return err
	}
	var pause group.Pause
	defer func() {
		if err != nil {
			pause.Release(ctx)
		}
	}()
	if r.Pause > 0 {
		if err := b.announce(ctx, r, forecast(took, &c.large), publish); err != nil {
			return err
		}
		if err := all.pause(ctx, &pause); err != nil {
			return fatal{fmt.Errorf("cannot pause kvstore; stop its writers and use --pause 0: %w", err)}
		}
		result.Advice = fmt.Sprintf("kvstore holds all writes for %v: point the application at Redis, then stop the nodes\n", r.Pause)
	}
	if err := c.settle(ctx, all, r.Pause > 0); err != nil {
		return err
	}
	if result.LeftOut, err = b.leftOut(); err != nil {
		return err
	}
	result.Advice = c.warnOfUsers() + result.Advice
	if err := pause.Keep(ctx, r.Pause); err != nil {
		return err
	}
	watch, err := c.beginWatch(ctx, all)
	if err != nil {
		return err
	}
	if err := c.confirm(ctx, all); err != nil || b.Scan {
		return err
	}
	if err := b.stillWanted(r); err != nil {
		return err
	}
	b.record.Finished = true
	if err := writeJSON(b.path(recordFile), b.record, true); err != nil {
		return afterRecord{fatal{fmt.Errorf("the last step of the cut-over has failed; do not switch, delete %s, and begin again with --replace: %w", b.Dir, err)}}
	}
	for _, redis := range c.redis {
		redis.close()
	}
	b.watch = watch
	return nil
}

// leftOut lists what Redis lacks or has changed. Without Skip, a refusal is an error.
func (b *wayBack) leftOut() (string, error) {
	c, refused := b.copier, refusals{}
	if err := c.copyLibraries(refused); err != nil {
		return "", err
	}
	for k, why := range c.refused {
		refused.add(why, k)
	}
	switch lost := c.losses.warnings("Redis"); {
	case len(refused) == 0:
		return lost, nil
	case b.Skip:
		return "left out:\n" + refused.String() + lost, nil
	}
	return "", fatal{fmt.Errorf("the target cannot take these; --skip of the export leaves them out:\n%s", refused)}
}

// catchUp copies all that was written before the call. It returns an error if that needs a pass.
func (c *copier) catchUp(ctx context.Context, all members) error {
	err := all.awaitNotices(ctx, c.kvstore)
	for _, redis := range c.redis {
		err = cmp.Or(err, redis.awaitNotices())
	}
	if err == nil {
		err = cmp.Or(c.survey(), c.takeNotices())
	}
	switch {
	case err != nil || c.absent != nil:
		return cmp.Or(err, c.absent)
	case len(c.pass) > 0:
		return waitingFor("another comparison of all keys")
	}
	return c.drain()
}

// rehearse does the work of the pause before it, and tries the refused keys again. The second round has only the
// keys that keep changing, so it takes about as long as the one in the pause.
func (c *copier) rehearse(ctx context.Context, all members) (took time.Duration, err error) {
	for k := range c.refused {
		c.queue = append(c.queue, k.name)
	}
	if err := c.catchUp(ctx, all); err != nil {
		return 0, err
	}
	began := time.Now()
	err = c.catchUp(ctx, all)
	for k, why := range c.refused {
		if why == errChanged { // only the pause can judge a key that is read in pages
			delete(c.refused, k)
			c.noticed.add(k.name)
		}
	}
	return time.Since(began), err
}

// settle makes the keys equal once the writes under way have ended. Counts that differ show a change without a
// notice, such as SWAPDB at Redis, and cost a pass.
func (c *copier) settle(ctx context.Context, all members, paused bool) error {
	if err := cmp.Or(all.awaitScripts(ctx), sleep(ctx, c.from.settle)); err != nil {
		return err
	}
	if err := c.catchUp(ctx, all); err != nil {
		return err
	}
	if !paused && c.changed.n > 0 {
		return c.stillChanging()
	}
	if same, err := c.haveSameCounts(); same || err != nil {
		return err
	}
	fmt.Fprintln(c.notes, "the counts of keys differ, so all keys are compared again")
	c.beginPass()
	return c.drain()
}

// haveSameCounts compares the numbers of keys without deadlines. Each side counts expired keys for some time.
func (c *copier) haveSameCounts() (bool, error) {
	surplus, excused := make([]int64, c.kvstore.databases), make([]int64, c.kvstore.databases)
	for _, t := range c.trackers() {
		info, err := t.Info("keyspace")
		if isDenial(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		for db := range surplus {
			line := info["db"+strconv.Itoa(db)]
			keys, _ := strconv.ParseInt(property(line, "keys"), 10, 64)
			expiring, _ := strconv.ParseInt(property(line, "expires"), 10, 64)
			fields, _ := strconv.ParseInt(cmp.Or(property(line, "subexpiry"), property(line, "keys_with_volatile_items")), 10, 64)
			if t == c.kvstore {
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

// confirm checks that nothing has happened since settle.
func (c *copier) confirm(ctx context.Context, all members) error {
	shards, err := c.to.layout(ctx)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(shards, c.redis, func(s *shard, t *tracker) bool { return *s == *t.shard }) {
		return errors.New("the masters of Redis have changed")
	}
	if err := c.catchUp(ctx, all); err != nil || c.changed.n == 0 {
		return err
	}
	return c.stillChanging()
}

func (c *copier) stillChanging() error {
	return fatal{fmt.Errorf("these keys still change in kvstore or in Redis: %s; stop the writers, and repeat the command", &c.changed)}
}

// copyLibraries makes the libraries of Redis those of kvstore, or refuses them.
func (c *copier) copyLibraries(refused refusals) error {
	want, err := c.kvstore.libraries()
	if err != nil {
		return err
	}
	for _, redis := range c.redis {
		have, err := redis.libraries()
		if err != nil {
			return err
		}
		for _, command := range libraryChanges(have, want) {
			if _, err := redis.Do(command...); isRejection(err) {
				refused.add(errLibraries, library(command[len(command)-1]))
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkCommands returns an error if the nodes have run commands that Redis lacks.
func (c *copier) checkCommands(ctx context.Context, all members, ignore []string) error {
	nodes, err := all.statistics(ctx)
	calls := map[string]int64{}
	for _, node := range nodes {
		for name, n := range node.calls {
			if container, _, _ := strings.Cut(name, "|"); !isExcused(name, ignore) { // Redis 6 knows no subcommands
				calls[container] += n
			}
		}
	}
	names := slices.Sorted(maps.Keys(calls))
	known, infoErr := c.redis[0].Do(append([]string{"COMMAND", "INFO"}, names...)...)
	var lacking, lines []string
	for i, name := range names {
		if known.Item(i).Kind != '*' {
			lacking, lines = append(lacking, name), append(lines, fmt.Sprintf("  %s: %s", strings.ToUpper(name), counted(calls[name], "call")))
		}
	}
	if err := cmp.Or(err, infoErr); err != nil || len(lacking) == 0 {
		return err
	}
	return lacks("Redis", "commands that the nodes have run since their start or CONFIG RESETSTAT", lines, lacking)
}

// warnOfUsers names the users whose logins differ between both sides. The export copies none.
func (c *copier) warnOfUsers() string {
	ours, ourErr := c.kvstore.Do("ACL", "LIST")
	theirs, theirErr := c.redis[0].Do("ACL", "LIST")
	if err := cmp.Or(ourErr, theirErr); err != nil {
		return fmt.Sprintf("warning: the users of both sides are not compared: %v\n", err)
	}
	login := func(rules []string) []string {
		if !canLogIn(rules) {
			return nil
		}
		return slices.DeleteFunc(slices.Sorted(slices.Values(rules)), func(rule string) bool { return rule != "nopass" && !strings.HasPrefix(rule, "#") })
	}
	want, have := usersOf(ours), usersOf(theirs)
	both := maps.Clone(want)
	maps.Copy(both, have)
	var warnings strings.Builder
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if !slices.Equal(login(want[name]), login(have[name])) {
			fmt.Fprintf(&warnings, "warning: the user %q has other passwords in Redis, or only one side has it; ACL SETUSER changes that\n", name)
		}
	}
	return warnings.String()
}
