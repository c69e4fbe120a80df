package config

import (
	"fmt"
	"slices"
	"strconv"

	"kvstore/config/profile"
)

// profileKey is the key of the profile, and the origin of the defaults that follow from it.
const profileKey = "cluster.profile"

// ringOrigin is the origin of a profile that no source has named.
const ringOrigin = "the ring"

// ProfileKeys returns the keys of the settings whose defaults depend on cluster.profile.
func ProfileKeys() []string {
	return []string{"replication.mode", "server.ordered_pipelines", "server.appear", "server.scope", "server.routing",
		"cluster.prefer_primary", "cluster.partitions"}
}

// followsRing reports whether a key that no source sets gets its value by the profile of the ring.
func followsRing(key string) bool { return key == profileKey || slices.Contains(ProfileKeys(), key) }

// defaultsOf returns the defaults of a profile, in the order of ProfileKeys.
func defaultsOf(p profile.Profile) []string {
	switch p {
	case profile.Redis:
		return []string{"strict", "true", "single", "cluster", "proxy", "true", "auto"}
	case profile.RedisCluster:
		return []string{"strict", "true", "cluster", "cluster", "redirect", "false", "auto"}
	case profile.UpgradedRedis:
		return []string{"strict", "true", "single", "node", "proxy", "true", "auto"}
	case profile.MovedToRedis:
		return []string{"strict", "true", "cluster", "node", "proxy", "false", "256"}
	}
	return []string{"sloppy", "false", "cluster", "node", "proxy", "false", "256"}
}

func profileNames() (names []string) {
	for _, p := range profile.Named() {
		names = append(names, p.String())
	}
	return names
}

// profiles is what a configuration knows of its profile.
type profiles struct {
	named  profile.Profile // by a source
	stored profile.Profile // by the ring, or by the first ring of the cluster that the node would found
}

// NamedProfile returns the profile that a source has named, or None.
func (c *Config) NamedProfile() profile.Profile { return c.profiles.named }

// Profile returns the profile whose defaults apply. It is never None: in a ring of 0.9.0 each node goes by the profile
// that it names, and by the default of that release.
func (c *Config) Profile() profile.Profile {
	switch p := c.profiles; {
	case p.stored != profile.None:
		return p.stored
	case p.named == profile.Redis:
		return profile.UpgradedRedis
	}
	return profile.Dynamo
}

// beginProfile applies the profile of a new cluster, once the sources are applied.
func (c *Config) beginProfile() {
	p := profile.Named()[slices.Index(profileNames(), c.Cluster.Profile)]
	if _, isNamed := c.origins[profileKey]; isNamed {
		c.profiles.named = p
	}
	c.applyProfile(p)
}

// applyProfile gives the defaults of a stored profile to the settings that no source has set.
func (c *Config) applyProfile(stored profile.Profile) {
	c.profiles.stored = stored
	if name := c.Profile().String(); name != c.Cluster.Profile {
		c.Cluster.Profile, c.origins[profileKey] = name, ringOrigin
	}
	for i, value := range defaultsOf(c.Profile()) {
		if key := ProfileKeys()[i]; !c.isSet(key) {
			c.mustApply(Setting{key, value, profileKey})
		}
	}
	if c.Server.Routing == "redirect" && (!c.isSet("server.appear") || c.Origin("server.appear") == asRedis) {
		c.mustApply(Setting{"server.appear", "cluster", profileKey})
	}
}

// isSet reports whether a source or CONFIG SET has set a key.
func (c *Config) isSet(key string) bool {
	origin, has := c.origins[key]
	return has && origin != profileKey && origin != ringOrigin
}

func (c *Config) mustApply(s Setting) {
	if err := c.apply(s); err != nil {
		panic("config: a default of a profile: " + err.Error())
	}
}

// Under returns the configuration of the node in a ring that stores a profile. It returns Errors if the node cannot be a
// member there.
func (c *Config) Under(stored profile.Profile) (*Config, error) {
	if named := c.profiles.named; !stored.Admits(named) {
		return nil, Errors{{Key: profileKey, Value: strconv.Quote(named.String()), Origin: c.Origin(profileKey), Problem: otherProfile(stored, named)}}
	}
	next := c.clone()
	next.applyProfile(stored)
	if err := slices.Concat(next.validate(), next.conflicts()).orNil(); err != nil {
		return nil, err
	}
	return next, nil
}

// otherProfile returns the problem of a node that names another profile than its cluster has, with the remedy.
func otherProfile(stored, named profile.Profile) string {
	const remedy = "remove this setting, and the node adopts the profile of its cluster"
	switch {
	case stored == profile.None:
		return "the cluster was founded by a release without this profile; " + remedy
	case stored == profile.Dynamo && named == profile.Redis:
		return "the cluster has the profile dynamo; " + remedy + "; to change that profile, run kvstore cluster profile redis"
	}
	return fmt.Sprintf("the cluster has the profile %v; %s", stored, remedy)
}

// CheckStrict returns Errors for the settings that contradict the profile redis, whichever profile the node has now.
func (c *Config) CheckStrict() error {
	next := c.clone()
	next.applyProfile(profile.MovedToRedis)
	return next.conflicts().orNil()
}

// conflicts returns the settings that contradict the stored profile.
func (c *Config) conflicts() (mistakes Errors) {
	if !c.profiles.stored.HasSloppyDatabase() {
		return nil
	}
	refuse := func(key, problem, allowed string) {
		mistakes = append(mistakes, &Error{Key: key, Value: strconv.Quote(c.Text(key)), Origin: c.Origin(key), Allowed: allowed,
			Problem: problem + "; remove this setting, and use database 252 for sloppy writes, or found a cluster with cluster.profile = \"dynamo\""})
	}
	if c.isSet("replication.mode") && c.Replication.Mode != "strict" {
		refuse("replication.mode", "the profiles redis and redis-cluster are strict", "strict")
	}
	if !c.Replication.W.isMajority(c.Replication.N) {
		refuse("replication.w", "the profiles redis and redis-cluster write to a majority of all replicas", "quorum, or more")
	}
	return mistakes
}

// Adopt applies the profile that the ring stores, and notifies the subscribers. It reports whether it has changed a
// setting that only a start reads.
func (l *Live) Adopt(stored profile.Profile) (needsRestart bool) {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	before, next := l.Config(), l.Config()
	next.applyProfile(stored)
	var changed []string
	if next.Profile() != before.Profile() {
		changed = append(changed, profileKey)
		needsRestart = next.Profile() == profile.RedisCluster || before.Profile() == profile.RedisCluster // it redirects in its own way
	}
	for _, key := range ProfileKeys() {
		if f, _ := lookup(key); next.Text(key) != before.Text(key) {
			changed, needsRestart = append(changed, key), needsRestart || !f.Runtime
		}
	}
	l.replace(next, nil, changed)
	return needsRestart
}
