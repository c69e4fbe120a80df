package migrate

import (
	"cmp"
	"fmt"
	"strings"

	"kvstore/config"
	"kvstore/resp/client"
)

// settings are those of a server on which an application can depend without a command that shows it. A move adds
// the events to those of the target. It copies no eviction, which would delete keys of other applications.
type settings struct {
	policy string // by which the server evicts keys, in the words of kvstore; "" if it evicts none
	limit  string // at which it does
	events string // the letters of notify-keyspace-events, with A spelt out
	// hidesEvents says that CONFIG is refused. hasListeners then says that clients may have subscribed to events.
	hidesEvents, hasListeners bool
	isProtected               bool // the server evicts only in other databases
}

// settingsOf asks a server about some of its databases. What it refuses to tell stays unknown.
func settingsOf(dbs Selection, do func(args ...string) (client.Reply, error)) (s settings, err error) {
	ask := func(args ...string) client.Reply {
		r, failed := do(args...)
		if !isDenial(failed) {
			err = cmp.Or(err, failed)
		}
		return r
	}
	memory := ask("INFO", "memory").Fields()
	if dbs.isEvictedBy(memory) {
		s.policy, s.limit = config.EvictionPolicy(policyOf(memory)), memory["maxmemory_human"]
	}
	s.isProtected = s.policy == "" && Selection{}.isEvictedBy(memory)
	events := ask("CONFIG", "GET", "notify-keyspace-events")
	s.events, s.hidesEvents = strings.ReplaceAll(string(events.Item(1).Text), "A", eventClasses), events.Kind == '-'
	if s.hidesEvents {
		s.hasListeners = len(ask("PUBSUB", "CHANNELS", "__key*@*__:*").Items) > 0 || ask("PUBSUB", "NUMPAT").Int > 0
	}
	return s, err
}

// The letters of notify-keyspace-events that Redis and kvstore share.
const (
	eventClasses = "g$lshzxetd"
	eventLetters = eventClasses + "nmKE"
)

// lackingEvents returns the setting with which a destination also publishes the events of an origin, or "" if it does.
func lackingEvents(origin, destination string) string {
	if !strings.ContainsAny(origin, "KE") || strings.Trim(origin, "KE") == "" {
		return ""
	}
	both, isLacking := "", false
	for _, letter := range eventLetters {
		has := strings.ContainsRune(destination, letter)
		if has || strings.ContainsRune(origin, letter) {
			both, isLacking = both+string(letter), isLacking || !has
		}
	}
	if !isLacking {
		return ""
	}
	return strings.Replace(both, eventClasses, "A", 1)
}

// compare finds each way in which a destination will treat the application differently, with the command that
// changes that.
func (s settings) compare(there settings, origin, destination string) (f findings) {
	switch {
	case s.policy == there.policy:
	case s.policy == "":
		f.addGap(gapEviction, "%s evicts keys by %s, and %s evicts none; to keep all: CONFIG SET maxmemory-policy noeviction", destination, there.policy, origin)
	case there.isProtected:
		f.addGap(gapEviction, "%s evicts keys by %s, and %s evicts none of this database; for a cache, add it to maxmemory-databases", origin, s.policy, destination)
	case there.policy == "":
		f.addGap(gapEviction, "%s evicts keys by %s at %s, and %s evicts none; for a cache: CONFIG SET maxmemory-policy %[2]s, and CONFIG SET maxmemory SIZE. "+
			"Choose the size anew, because kvstore counts its disk where Redis counts memory", origin, s.policy, s.limit, destination)
	default:
		f.addGap(gapEviction, "%s evicts keys by %s, and %s by %s; to change that: CONFIG SET maxmemory-policy %[2]s", origin, s.policy, destination, there.policy)
	}
	switch letters := lackingEvents(s.events, there.events); {
	case letters != "":
		f.addGap(gapEvents, "%s publishes keyspace events that %s may not; to get them: CONFIG SET notify-keyspace-events '%s'", origin, destination, letters)
	case s.hasListeners && there.events == "":
		f.addGap(gapEvents, "%s refuses CONFIG, and clients may listen to its keyspace events, which %s does not publish; "+
			"if they do, look up notify-keyspace-events, and give it to CONFIG SET", origin, destination)
	}
	return f
}

// compareSettings compares the settings of a source with those of the target. Events that the target can store are no
// gap, and with copies they are added.
func compareSettings(from *source, to *session, copies bool) (f findings, err error) {
	ours, err := settingsOf(to.dbs.Selection, to.do)
	if err != nil {
		return f, err
	}
	shards, err := from.current(to.ctx)
	if err != nil {
		return f, err
	}
	for _, shard := range shards {
		theirs, err := settingsOf(from.selection, func(args ...string) (client.Reply, error) { return from.ask(to.ctx, shard.host, args...) })
		if err != nil {
			return f, fmt.Errorf("ask the source for its settings: %w", err)
		}
		if letters := lackingEvents(theirs.events, ours.events); letters != "" {
			switch isTaken, err := offerEvents(to, letters, copies); {
			case err != nil:
				return f, err
			case isTaken:
				ours.events = strings.ReplaceAll(letters, "A", eventClasses)
				f.warn("the switch sets notify-keyspace-events of kvstore to '%s', for all its databases", letters)
			}
		}
		f.add(theirs.compare(ours, "the source", "kvstore"))
	}
	if len(f.gaps) > 0 {
		f.warn("these settings concern all databases, and each node needs them unless server.scope is cluster")
	}
	if ours.policy != "" && to.dbs.isOne {
		f.warn("to protect one database from eviction, list the others: CONFIG SET maxmemory-databases NUMBERS")
	}
	return f, nil
}

// offerEvents reports whether the target stores a setting of events, and with copies sets it. In the scope node, the
// setting would end with the next restart.
func offerEvents(to *session, letters string, copies bool) (isTaken bool, err error) {
	scope, err := to.do("CONFIG", "GET", "server.scope")
	isTaken = string(scope.Item(1).Text) == "cluster"
	if isTaken && copies {
		_, err = to.do("CONFIG", "SET", "notify-keyspace-events", letters)
	}
	if isDenial(err) {
		return false, nil
	}
	return isTaken, err
}
