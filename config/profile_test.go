package config

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/config/profile"
)

const (
	asDynamo       = "sloppy false cluster node proxy false 256"
	asOneRedis     = "strict true single cluster proxy true auto"
	asRedisCluster = "strict true cluster cluster redirect false auto"
	asRedisOf090   = "strict true single node proxy true auto"
	asMoved        = "strict true cluster node proxy false 256"
)

func loadFlags(t *testing.T, flags string) *Config {
	t.Helper()
	settings, _, err := FromArgs(strings.Fields(flags))
	if err != nil {
		t.Fatalf("%s: %v", flags, err)
	}
	c, err := Load(settings)
	if err != nil {
		t.Fatalf("%s: %v", flags, err)
	}
	return c
}

func profileValues(c *Config) string {
	var values []string
	for _, key := range ProfileKeys() {
		values = append(values, c.Text(key))
	}
	return strings.Join(values, " ")
}

func TestProfileOfANewCluster(t *testing.T) {
	for flags, want := range map[string]string{
		"":                                asOneRedis,
		"--cluster.profile=redis":         asOneRedis,
		"--cluster.profile=redis-cluster": asRedisCluster,
		"--cluster.profile=dynamo":        asDynamo,
		"--cluster.profile=redis --cluster.profile=dynamo":   asDynamo,
		"--server.routing=redirect":                          "strict true cluster cluster redirect true auto",
		"--server.scope=node --cluster.partitions=16":        "strict true single node proxy true 16",
		"--cluster.profile=dynamo --replication.mode=strict": "strict false cluster node proxy false 256",
	} {
		if got := profileValues(loadFlags(t, flags)); got != want {
			t.Errorf("%s: %v are %s, want %s", flags, ProfileKeys(), got, want)
		}
	}
	if got := profileValues(Default()); got != asOneRedis {
		t.Errorf("the table of fields has the defaults %s, want %s", got, asOneRedis)
	}
}

func TestProfileOfTheRing(t *testing.T) {
	for _, c := range []struct {
		flags         string
		stored        profile.Profile
		want, refusal string
	}{
		{stored: profile.None, want: asDynamo},
		{stored: profile.None, flags: "--cluster.profile=redis", want: asRedisOf090},
		{stored: profile.None, flags: "--cluster.profile=redis --replication.w=one", want: asRedisOf090},
		{stored: profile.None, flags: "--cluster.profile=redis-cluster", refusal: "founded by a release without this profile"},
		{stored: profile.Dynamo, flags: "--replication.w=local_quorum", want: asDynamo},
		{stored: profile.Dynamo, flags: "--cluster.profile=redis", refusal: "run kvstore cluster profile redis"},
		{stored: profile.Redis, flags: "--cluster.profile=dynamo", refusal: "the cluster has the profile redis; remove this setting"},
		{stored: profile.Redis, flags: "--replication.mode=sloppy", refusal: `replication.mode = "sloppy" (--replication.mode)`},
		{stored: profile.Redis, flags: "--replication.w=one", refusal: `cluster.profile = "dynamo"`},
		{stored: profile.Redis, flags: "--replication.w=local_quorum", refusal: "a majority of all replicas"},
		{stored: profile.Redis, flags: "--replication.n=5 --replication.w=two", refusal: "a majority of all replicas"},
		{stored: profile.Redis, flags: "--replication.n=1 --replication.w=one --replication.r=one", want: asOneRedis},
		{stored: profile.RedisCluster, want: asRedisCluster},
		{stored: profile.RedisCluster, flags: "--cluster.profile=redis", refusal: "the cluster has the profile redis-cluster"},
		{stored: profile.RedisCluster, flags: "--server.appear=single", refusal: "a single Redis does not redirect"},
		{stored: profile.UpgradedRedis, want: asRedisOf090},
		{stored: profile.MovingToRedis, flags: "--cluster.profile=dynamo", want: asDynamo},
		{stored: profile.MovingToRedis, flags: "--cluster.profile=redis", want: asDynamo},
		{stored: profile.MovedToRedis, flags: "--cluster.profile=redis", want: asMoved},
		{stored: profile.MovedToRedis, flags: "--cluster.profile=dynamo", refusal: "the cluster has the profile redis"},
	} {
		got, err := loadFlags(t, c.flags).Under(c.stored)
		switch {
		case (err != nil) != (c.refusal != ""), err != nil && !strings.Contains(err.Error(), c.refusal):
			t.Errorf("%q in a ring with profile %d: %v, want %q", c.flags, c.stored, err, c.refusal)
		case err == nil && profileValues(got) != c.want:
			t.Errorf("%q in a ring with profile %d: %s, want %s", c.flags, c.stored, profileValues(got), c.want)
		}
	}
}

func TestLiveAdoptsProfiles(t *testing.T) {
	live, modes := NewLive(loadFlags(t, "")), ""
	live.Subscribe("replication.mode", func(c *Config) { modes += c.Replication.Mode + " " })
	for _, step := range []struct {
		stored       profile.Profile
		needsRestart bool
	}{{profile.Redis, false}, {profile.None, true}, {profile.Dynamo, false}, {profile.MovingToRedis, false}, {profile.MovedToRedis, false}} {
		if got := live.Adopt(step.stored); got != step.needsRestart {
			t.Errorf("profile %d needs a restart: %v", step.stored, got)
		}
		_, _, err := live.Try([][2]string{{"replication.w", "one"}})
		if (err != nil) != step.stored.HasSloppyDatabase() {
			t.Errorf("profile %d answers w = one with %v", step.stored, err)
		}
	}
	if modes != "strict sloppy strict " {
		t.Errorf("the subscriber got %q", modes)
	}
	if c := live.Config(); c.Cluster.Profile != "redis" || File(c) != "" {
		t.Errorf("the profile is %s, and a file would have %q", c.Cluster.Profile, File(c))
	}
}

func TestRedisConfFollowsRedirects(t *testing.T) {
	c, err := Redis{Defaults: []Setting{{"server.appear", "single", asRedis}}}.Load(nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for stored, want := range map[profile.Profile]string{profile.RedisCluster: "cluster", profile.Dynamo: "single"} {
		if got, err := c.Under(stored); err != nil || got.Server.Appear != want {
			t.Errorf("in a cluster with %v: %v, or it does not appear as %s", stored, err, want)
		}
	}
}

func TestCopyOfTheExampleLeavesTheProfileToTheRing(t *testing.T) {
	file, err := FromTOML("example", Example())
	if err != nil {
		t.Fatal(err)
	}
	c, err := Load(file)
	if err != nil {
		t.Fatal(err)
	}
	if c, err = c.Under(profile.Dynamo); err != nil || profileValues(c) != asDynamo {
		t.Errorf("%v, or other defaults than those of dynamo", err)
	}
}

func TestEmptyVariablesLeaveSettingsToTheRing(t *testing.T) {
	settings, err := FromEnv([]string{"KVSTORE_CLUSTER_PROFILE=", "KVSTORE_SERVER_SCOPE=", "KVSTORE_REPLICATION_MODE=", "KVSTORE_CACHE_EVICT_STRICT="})
	if len(settings) > 0 || err != nil {
		t.Errorf("they give %v and %v", settings, err)
	}
}

func TestRemovedSettingsNameTheirStep(t *testing.T) {
	for _, key := range []string{"replication.strict_only", "cache.evict_strict"} {
		section, name, _ := strings.Cut(key, ".")
		file, _ := FromTOML("kvstore.toml", fmt.Sprintf("[%s]\n%s = true\n", section, name))
		_, byFile := Load(file)
		_, _, byFlag := FromArgs([]string{"--" + key + "=true"})
		_, byVariable := FromEnv([]string{Field{Key: key}.Env() + "=true"})
		for _, err := range []error{byFile, byFlag, byVariable} {
			if text := fmt.Sprint(err); !strings.HasPrefix(text, key) || !strings.Contains(text, "the cluster needs the profile redis") {
				t.Errorf("%s: %v", key, err)
			}
		}
	}
}
