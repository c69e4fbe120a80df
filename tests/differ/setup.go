package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"kvstore/storage/vary"
)

// setup is what stays the same during the life of a cluster.
type setup struct {
	profile string
	size    int
	build   string
	seed    uint64 // of its stories, and of the choices of package vary
}

// The builds. The one with invariants has small thresholds, and the release gets large values instead.
const checked, release = "invariants", "release"

const redisProfile, dynamo, redisCluster = "redis", "dynamo", "redis-cluster"

var profiles = map[string][]string{
	redisProfile: {},
	dynamo:       {"cluster.profile=dynamo"},
	redisCluster: {"cluster.profile=redis-cluster", "cluster.partitions=16", "server.routing=proxy"}, // stories follow no redirects
}

// settings make tables, repairs and the collection of tombstones happen within seconds. A slow script has time to
// end on a busy machine.
func (s setup) settings() []string {
	period := "3s"
	if s.profile == dynamo || s.profile == redisProfile && s.size > 3 { // these have many partitions to compare
		period = "15s"
	}
	return append([]string{
		"storage.memtable_size=1MiB", "storage.cache_size=1MiB", "repair.period=" + period, "repair.tombstone_age=2s", "server.loops=1",
		"script.time_limit=1m", "cache.policy=volatile-lru", fmt.Sprint("server.databases=", firstDB+lanes+batch),
	}, profiles[s.profile]...)
}

const setupFormat = "setup %s %d %s %d"

func (s setup) String() string { return fmt.Sprintf(setupFormat, s.profile, s.size, s.build, s.seed) }

// parse reads the output of String, and reports whether it is valid.
func (s *setup) parse(text string) bool {
	_, err := fmt.Sscanf(text, setupFormat, &s.profile, &s.size, &s.build, &s.seed)
	return err == nil && profiles[s.profile] != nil && s.size >= 1 && s.size <= 9 && (s.build == checked || s.build == release)
}

// conditions returns those in which the cluster has to answer like one Redis.
func (s setup) conditions() []condition {
	if s.size < 3 || s.profile == dynamo {
		return []condition{idle, busy, full, restarted}
	}
	return conditions
}

// environment returns that of the nodes.
func (s setup) environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "KVSTORE_") })
	if s.build == checked {
		env = append(env, fmt.Sprint(vary.Env, "=", s.seed))
	}
	return env
}

func (s setup) choices() string {
	if s.build == release || s.seed == 0 {
		return "the real thresholds"
	}
	return vary.Describe(s.seed)
}

// life is what happens to one cluster.
type life struct {
	setup
	visits []visit
}

// visit is a time in a condition. It has at least one round of stories.
type visit struct {
	condition
	length time.Duration
}

// tour has the first clusters of each run. It takes about a minute.
var tour = []life{
	{setup{redisProfile, 3, release, 0}, []visit{{idle, phase / 2}, {failover, phase}}},
	{setup{redisProfile, 1, checked, 0}, []visit{{restarted, 0}}},
	{setup{redisProfile, 5, checked, 0}, []visit{{idle, 0}, {down, 0}}},
	{setup{dynamo, 3, checked, 0}, []visit{{idle, 0}}},
	{setup{dynamo, 1, checked, 0}, []visit{{idle, 0}}},
	{setup{redisProfile, 3, checked, 0}, []visit{{busy, 0}, {full, 0}, {paused, 0}, {filling, 0}}},
}

// shapes has the clusters that follow the tour. Their number is odd, so each gets both builds in turn.
var shapes = []setup{
	{profile: redisProfile, size: 3}, {profile: redisProfile, size: 5}, {profile: redisProfile, size: 1}, {profile: redisProfile, size: 3},
	{profile: dynamo, size: 4}, {profile: redisProfile, size: 3}, {profile: redisCluster, size: 4},
	{profile: dynamo, size: 1}, {profile: redisProfile, size: 3},
}

// lifeOf returns the life of a run's cluster with a number.
func lifeOf(seed uint64, number int) (l life) {
	random := rand.New(rand.NewPCG(seed, uint64(number)))
	if n := number - len(tour); n < 0 {
		l = tour[number]
	} else {
		l.setup, l.visits = shapes[n%len(shapes)], []visit{{idle, phase}}
		l.build = []string{release, checked}[n%2]
		others := l.conditions()[1:]
		for _, i := range random.Perm(len(others))[:(len(others)+1)/2] {
			l.visits = append(l.visits, visit{others[i], phase})
		}
		l.visits = append(l.visits, visit{idle, phase})
	}
	l.seed = 1 + random.Uint64N(1e9)
	return l
}
