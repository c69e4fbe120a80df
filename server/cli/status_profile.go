package cli

import (
	"strconv"
	"strings"

	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/server/admin"
)

// profileOf returns what a node's profile has come to. The ring, which may be nil, decides on the partitions and
// the primary. The result is nil without a ring.
func profileOf(c *config.Config, r *ring.Ring) *admin.Profile {
	if r == nil {
		return nil
	}
	p := &admin.Profile{Name: c.Cluster.Profile, Settings: make(map[string]string)}
	for _, key := range config.ProfileKeys() {
		p.Settings[key] = c.Text(key)
	}
	p.Settings["cluster.prefer_primary"], p.Settings["cluster.partitions"] = strconv.FormatBool(r.OnePrimary), strconv.Itoa(r.Q)
	if r.Follows {
		p.Settings["cluster.partitions"] = "auto"
	}
	return p
}

// profileText returns the line of kvstore status for a profile.
func profileText(p *admin.Profile) string {
	var settings []string
	for _, key := range config.ProfileKeys() {
		_, name, _ := strings.Cut(key, ".")
		settings = append(settings, name+"="+p.Settings[key])
	}
	return "profile " + p.Name + ": " + strings.Join(settings, ", ")
}
