package daemon

import (
	"errors"

	clusternode "kvstore/cluster/node"
	"kvstore/config"
	"kvstore/config/profile"
)

// errOtherDefaults ends a node before it serves in a cluster whose profile has other defaults than the node has started with.
// Some of them reach clients and other nodes from the start on, so the node starts again in this process.
var errOtherDefaults = errors.New("the node adopts the profile of its cluster")

// UnderProfile returns the configuration with which a node starts: for the ring of its directory, or for the cluster that it
// founds alone. A node that may still join starts as for a new cluster, and is checked once its ring is known. That includes
// a node that has run alone, because it forgets its ring if it stores nothing.
func UnderProfile(c *config.Config) (*config.Config, error) {
	switch r, joins := clusternode.StoredRing(c.Storage.Dir), len(c.Cluster.Join) > 0; {
	case r != nil && (!joins || len(r.Members)+len(r.Gone) > 1):
		return c.Under(r.Profile)
	case !joins:
		return c.Under(c.Profile())
	}
	return c, nil
}

// followProfile keeps the configuration at the profile that the ring stores.
func followProfile(live *config.Live) clusternode.Profile {
	c := live.Config()
	return clusternode.Profile{
		Own: c.Profile(), Named: c.NamedProfile(),
		Admit: func(stored profile.Profile) error {
			if _, err := live.Config().Under(stored); err != nil {
				return WrongSetting{err}
			}
			if live.Adopt(stored) {
				return errOtherDefaults
			}
			return nil
		},
		Adopt:       func(stored profile.Profile) { live.Adopt(stored) }, // no later ring changes what only a start reads
		CheckStrict: func() error { return live.Config().CheckStrict() },
	}
}
