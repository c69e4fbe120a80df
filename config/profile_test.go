package config

import (
	"strings"
	"testing"
)

func TestProfile(t *testing.T) {
	for flags, want := range map[string]string{
		"":                        "sloppy false false cluster false false 256",
		"--cluster.profile=redis": "strict true true single true true auto",
		"--replication.mode=sloppy --cluster.profile=redis --cluster.partitions=256": "sloppy false true single true true 256",
		"--cluster.profile=redis --server.routing=redirect":                          "strict true true cluster true true auto",
		"--cluster.profile=redis --cluster.profile=dynamo":                           "sloppy false false cluster false false 256",
		"--cluster.partitions=auto --cluster.prefer_primary=true":                    "sloppy false false cluster false true auto",
	} {
		settings, _, _ := FromArgs(strings.Fields(flags))
		c, err := Load(settings)
		if err != nil {
			t.Fatalf("%s: %v", flags, err)
		}
		var got []string
		for _, key := range ProfileKeys() {
			got = append(got, c.Text(key))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v are %v, want %s", flags, ProfileKeys(), got, want)
		}
	}
}

func TestProfileAppliesToACopyOfTheExample(t *testing.T) {
	file, err := FromTOML("example", strings.Replace(Example(), `profile = "dynamo"`, `profile = "redis"`, 1))
	if err != nil {
		t.Fatal(err)
	}
	c, err := Load(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range ProfileKeys() {
		if c.Origin(key) != "cluster.profile" {
			t.Errorf("%s comes from %s", key, c.Origin(key))
		}
	}
	if strings.Contains(File(c), "prefer_primary") {
		t.Error("the file of the configuration repeats a default of the profile")
	}
}

func TestEmptyVariableLeavesTheModeToTheProfile(t *testing.T) {
	settings, _ := FromEnv([]string{"KVSTORE_CLUSTER_PROFILE=redis", "KVSTORE_REPLICATION_MODE="})
	if c, err := Load(settings); err != nil || c.Replication.Mode != "strict" {
		t.Errorf("%v gives %v, or another mode than strict", settings, err)
	}
}
