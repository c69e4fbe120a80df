//go:build packages && linux

package packages

import (
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"kvstore/config"
	"kvstore/tests/lab"
)

// testCompose runs the services of deploy/compose.yaml, which have only environment variables.
func testCompose(t *testing.T, network *lab.Net) {
	text := os.Expand(read(t, "../../deploy/compose.yaml"), func(variable string) string {
		if _, fallback, has := strings.Cut(variable, ":-"); has {
			return fallback
		}
		name, _, _ := strings.Cut(variable, ":")
		return map[string]string{"KVSTORE_PASSWORD": password, "KVSTORE_SECRET": secret}[name]
	})
	var file struct {
		Services map[string]struct {
			Image, Hostname string
			Environment     map[string]string
			Volumes         []string
			Grace           time.Duration `yaml:"stop_grace_period"`
		}
	}
	check(t, yaml.Unmarshal([]byte(text), &file))
	im, volumes := unpack(t), map[string]string{}
	var containers []*container
	for name, s := range file.Services {
		if s.Image != im.name || s.Grace <= config.Default().Server.DrainTimeout {
			t.Errorf("%s has the image %s and %v to stop; want %s and more than server.drain_timeout", name, s.Image, s.Grace, im.name)
		}
		c := &container{image: im, hostname: s.Hostname, dnsName: name, mounts: map[string]string{}}
		for variable, value := range s.Environment {
			c.env = append(c.env, variable+"="+value)
		}
		for _, mount := range s.Volumes {
			volume, path, _ := strings.Cut(mount, ":")
			if volumes[volume] == "" {
				volumes[volume] = im.volume(t, path)
			}
			c.mounts[path] = volumes[volume]
		}
		containers = append(containers, c)
	}
	if len(containers) != 3 {
		t.Fatalf("%d services, want 3", len(containers))
	}
	useCluster(t, network, containers, func(c *container) bool {
		_, err := try(c.health()...)
		return err == nil
	})
	await(t, "profile redis: mode=strict", containers[0].exec("kvstore", "status")...)
	await(t, "server.scope\ncluster", containers[0].client("config", "get", "server.scope")...)
}
