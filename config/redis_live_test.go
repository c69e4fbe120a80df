package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDirectivesOfARunningNode(t *testing.T) {
	live := NewLive(Default())
	for line, want := range map[string]string{
		"save 900 1":                     "[] <nil>",
		"appendonly no":                  "[] <nil>",
		"lazyfree-lazy-user-del yes":     "[] <nil>",
		"appendfsync EVERYSEC":           "[] <nil>",
		"proto-max-bulk-len many":        "not a size",
		"appendfsync always":             "restart",
		"hide-user-data-from-log yes":    "restart",
		"acl-pubsub-default allchannels": "restart",
		"tls-replication yes":            "restart",
		"loglevel warning":               "[[log.level warn]] <nil>",
		"loglevel loud":                  "want one of",
		"min-replicas-to-write 2":        "[[replication.w 3]] <nil>",
		"min-replicas-to-write 0":        "[] <nil>",
		"tls-protocols TLSv1.3":          "[server.tls_min_version 1.3]] <nil>",
		"replicaof host 6379":            "no replicas",
		"replica-priority 5":             "has no effect",
		"include other.conf":             "unknown directive",
		"nonsense 1":                     "unknown directive",
	} {
		name, value, _ := strings.Cut(line, " ")
		if got := fmt.Sprint(live.Translate(name, value)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
	if _, err := live.Set([][2]string{{"replication.w", "3"}}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(live.Translate("min-replicas-to-write", "0")); got != "[[replication.w quorum]] <nil>" {
		t.Errorf("0 after 2 replicas: %s", got)
	}
}
