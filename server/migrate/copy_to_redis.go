package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ownCommands are those that this package or a load balancer sends to kvstore, and that a Redis may lack.
var ownCommands = strings.Fields(`health quit quorum|set quorum|reset dump-valkey ximport xexport pexpiretime hpexpiretime
	vclock|scan vclock|info vclock|get`)

// toRedis is the destination of an export.
type toRedis struct {
	redisSide
	from    *fromCluster
	guard   *guard
	replace bool // Redis may have keys
}

func (r *toRedis) String() string { return "Redis" }

func (r *toRedis) connect(ctx context.Context) error {
	shards, err := r.servers.layout(ctx)
	if err == nil {
		err = r.open(ctx, shards)
	}
	if err != nil {
		return err
	}
	return r.guard.meet(ctx, r.servers, r.links)
}

func (r *toRedis) admit(ctx context.Context, resumes bool) error {
	want, err := r.from.node().libraries()
	keys, hasKeys, warnings := int64(0), false, map[string]bool{}
	for _, redis := range r.links {
		dbs, n, countErr := redis.dbs.used(redis.Conn)
		have, listErr := redis.libraries()
		memory, infoErr := redis.Info("memory")
		keys, hasKeys, err = keys+n, hasKeys || len(dbs) > 0, cmp.Or(err, countErr, listErr, infoErr)
		for name := range have {
			if want[name] == "" && !redis.dbs.isOne {
				warnings[fmt.Sprintf("only Redis has the library %q, so the export deletes it; load it into kvstore to keep it", name)] = true
			}
		}
		for _, w := range redis.blindSpots() {
			warnings[w] = true
		}
		if (Selection{}).isEvictedBy(memory) {
			warnings[fmt.Sprintf("Redis evicts keys at %s, and the export cannot finish while it does", memory["maxmemory_human"])] = true
		}
	}
	switch {
	case err != nil:
		return err
	case hasKeys && !r.replace && !resumes:
		amount := "keys"
		if keys > 0 {
			amount = counted(keys, "key")
		}
		return fmt.Errorf("%s at %s has %s; with --replace, they are overwritten or deleted", r.servers.selection.place("the Redis"), r.servers.address, amount)
	}
	if _, err := r.from.cluster.findMembers(ctx, r.from.node().Conn); err != nil {
		warnings[fmt.Sprint("the export cannot finish until it reaches all nodes: ", err)] = true
	}
	for _, w := range slices.Sorted(maps.Keys(warnings)) {
		fmt.Fprintln(r.c.notes, "warning:", w)
	}
	return nil
}

// blindSpots says what an export cannot watch at a Redis.
func (t *tracker) blindSpots() (warnings []string) {
	if t.untracked != nil {
		warnings = append(warnings, fmt.Sprintf("Redis refuses CLIENT TRACKING (%v), so the export cannot see which keys it evicts or drops; "+
			"the cut-over compares only the counts of keys without a TTL", t.untracked))
	}
	if t.hidesCalls {
		warnings = append(warnings, "Redis shows no INFO commandstats, so the export cannot see the writes of other clients, and overwrites them; "+
			"stop it before any client writes there")
	}
	return warnings
}

func (r *toRedis) instruct(node *tracker) {
	if slices.ContainsFunc(r.links, func(t *tracker) bool { return t.valkey }) {
		node.dump = "DUMP-VALKEY"
	}
}

// survey leaves alone the databases that kvstore lacks.
func (r *toRedis) survey(context.Context) (stock, error) {
	if err := r.guard.rest(r.links); err != nil {
		return stock{}, err
	}
	s, err := r.takeStock()
	s.dbs = slices.DeleteFunc(s.dbs, func(db int) bool { return !r.from.node().dbs.has(db) })
	return s, err
}

func (r *toRedis) mayEvict() bool { return false }

func (r *toRedis) notePass() error { return r.guard.notePass() }

func (r *toRedis) doubt() (string, error) { return r.c.doubtByCounts() }

func (r *toRedis) confirm(ctx context.Context) error {
	shards, err := r.servers.layout(ctx)
	return cmp.Or(err, r.checkMasters(shards))
}

func (r *toRedis) equalize(_ context.Context, db int, keys []dumped) error {
	for _, redis := range r.links {
		if err := r.copyTo(redis, db, redis.own(keys)); err != nil {
			return err
		}
	}
	return nil
}

// copyTo writes the keys that differ at a master, and reads them back.
func (r *toRedis) copyTo(redis *tracker, db int, keys []dumped) error {
	if !redis.dbs.has(db) {
		why := errNoDatabase
		if db == sloppyDatabase {
			why = errNoSloppy
		}
		for _, d := range keys {
			if d.exists() {
				d.refused = why
			}
			r.c.refuse(key{db, string(d.name)}, d.refused)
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
		r.c.refuse(k, want.refused)
		r.c.losses.set(k, want.lossOfStream())
		if held[i].isCopyOf(want, redis.deadlines.tolerance()) {
			continue
		}
		same, err := held[i].resembles(want, redis.deadlines.tolerance())
		if err == nil && !same && held[i].exists() {
			err = r.guard.mayReplace(k)
		}
		if err != nil {
			return err
		}
		if differ = append(differ, *want); !same {
			r.c.changed.add(k)
		}
	}
	if len(differ) == 0 {
		return nil
	}
	var refused map[string]error
	err = r.guard.write(redis, func() (err error) {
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
			r.c.refuse(k, refused[k.name])
		case !same:
			r.c.refused[k] = errChanged // without a warning: a key that is read in pages may just have changed
		}
	}
	return nil
}

func (r *toRedis) copyLibraries(_ context.Context, refused refusals) error {
	want, err := r.from.node().libraries()
	if err != nil {
		return err
	}
	for _, redis := range r.links {
		have, err := redis.libraries()
		if err != nil {
			return err
		}
		for _, command := range redis.dbs.libraryChanges(have, want, refused) {
			if _, err := redis.Do(command...); isRejection(err) {
				refused.add(errLibraries, library(command[len(command)-1]))
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *toRedis) checkApplication(ctx context.Context, ignore []string) (findings, error) {
	if err := r.checkCommands(ctx, ignore); err != nil {
		return findings{}, err
	}
	ours, ourErr := settingsOf(r.from.node().dbs.Selection, r.from.node().Do)
	theirs, theirErr := settingsOf(r.links[0].dbs.Selection, r.links[0].Do)
	f, usersErr := r.review(ctx)
	f.add(ours.compare(theirs, r.from.String(), r.String()))
	return f, cmp.Or(ourErr, theirErr, usersErr)
}

func (r *toRedis) checkCommands(ctx context.Context, ignore []string) error {
	ignore = slices.Concat(ignore, ownCommands)
	nodes, err := r.from.all.statistics(ctx)
	calls := map[string]int64{}
	for _, node := range nodes {
		for name, n := range node.calls {
			if container, _, _ := strings.Cut(name, "|"); !isExcused(name, ignore) { // Redis 6 knows no subcommands
				calls[container] += n
			}
		}
	}
	names := slices.Sorted(maps.Keys(calls))
	known, infoErr := r.links[0].Do(append([]string{"COMMAND", "INFO"}, names...)...)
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

// review compares the users of both sides. The export copies none, because Redis would lose them at its next start.
func (r *toRedis) review(context.Context) (f findings, err error) {
	ours, ourErr := r.from.node().Do("ACL", "LIST")
	theirs, theirErr := r.links[0].Do("ACL", "LIST")
	if err := cmp.Or(ourErr, theirErr); isFatal(err) {
		f.addGap(gapUsers, "the users of both sides are not compared: %v", err)
		return f, nil
	} else if err != nil {
		return f, err
	}
	want, have := usersOf(ours), usersOf(theirs)
	for _, name := range userNames(want, have) {
		f.compareUser(name, have[name], want[name])
	}
	return f, nil
}
