package config

import "slices"

// The values of cluster.profile.
const (
	ProfileDynamo = "dynamo"
	ProfileRedis  = "redis"
)

// profileKey is the key of the profile, and the origin of the defaults that it changes.
const profileKey = "cluster.profile"

// redisProfile returns the defaults that the profile redis changes.
func redisProfile() []Setting {
	return []Setting{
		{"replication.mode", "strict", profileKey},
		{"replication.strict_only", "true", profileKey},
		{"cache.evict_strict", "true", profileKey},
		{"server.appear", "single", profileKey},
		{"server.ordered_pipelines", "true", profileKey},
		{"cluster.prefer_primary", "true", profileKey},
		{"cluster.partitions", "auto", profileKey},
	}
}

// ProfileKeys returns the keys of the settings whose defaults depend on cluster.profile.
func ProfileKeys() (keys []string) {
	for _, s := range redisProfile() {
		keys = append(keys, s.Key)
	}
	return keys
}

// profileDefaults returns the defaults of the profile for the settings that no source has set. A node that
// redirects still appears as a cluster, and one in sloppy mode still writes so.
func (c *Config) profileDefaults() []Setting {
	if c.Cluster.Profile != ProfileRedis {
		return nil
	}
	return slices.DeleteFunc(redisProfile(), func(s Setting) bool {
		_, isSet := c.origins[s.Key]
		switch s.Key {
		case "server.appear":
			return isSet || c.Server.Routing == "redirect"
		case "replication.strict_only":
			_, hasMode := c.origins["replication.mode"]
			return isSet || hasMode && c.Replication.Mode != "strict"
		}
		return isSet
	})
}
