package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestBufferLimitsOfRedis(t *testing.T) {
	for value, want := range map[string]string{
		"normal 0 0 0 replica 1gb 0 0 PUBSUB 256mb 8mb 60": "[[server.output_limit 64GiB] [server.subscriber_limit 256MiB]] <nil>",
		"normal 1 0 0 pubsub 5gb 0 0":                      "[[server.output_limit 1MiB] [server.subscriber_limit 1GiB]] <nil>",
		"pubsub 1 0":                                       "[] wrong number",
		"pubsub x 0 0":                                     "[] error in hard",
		"pubsub 1 0 -1":                                    "[] error in hard",
		"pubsub 9223372036854775807gb 0 0":                 "[] error in hard",
		"master 1 0 0":                                     "[] invalid client class",
	} {
		if got := fmt.Sprint(NewLive(Default()).Translate("client-output-buffer-limit", value)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", value, got, want)
		}
	}
}

func TestDirectivesOfARunningNode(t *testing.T) {
	live := NewLive(Default())
	for line, want := range map[string]string{
		"save 900 1":                     "only for SAVE and BGSAVE",
		"save ":                          "[] <nil>",
		"dbfilename other.rdb":           "restart",
		"appendonly no":                  "[] <nil>",
		"lazyfree-lazy-user-del yes":     "[] <nil>",
		"appendfsync EVERYSEC":           "[] <nil>",
		"proto-max-bulk-len many":        "memory value",
		"appendfsync always":             "[] <nil>",
		"appendfsync no":                 "[] <nil>",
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
