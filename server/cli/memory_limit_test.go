package cli

import (
	"testing"
	"testing/fstest"

	"kvstore/config"
)

func TestMemoryLimit(t *testing.T) {
	machine, container := config.MemoryLimit{Bytes: config.GiB}, config.MemoryLimit{Bytes: config.MiB, IsContainer: true}
	for name, c := range map[string]struct {
		groups, file, text string
		want               config.MemoryLimit
	}{
		"version 2":           {"0::/\n", "memory.max", "1048576\n", container},
		"an ancestor":         {"0::/pods/a\n", "pods/memory.max", "1048576\n", container},
		"another group":       {"0::/pods/a\n", "pods/b/memory.max", "1048576\n", machine},
		"no limit":            {"0::/\n", "memory.max", "max\n", machine},
		"version 1":           {"5:cpu:/x\n4:memory:/docker/a\n", "memory/memory.limit_in_bytes", "1048576\n", container},
		"version 1, no limit": {"4:memory:/\n", "memory/memory.limit_in_bytes", "9223372036854771712\n", machine},
	} {
		root := fstest.MapFS{
			"proc/meminfo": {Data: []byte("MemTotal:    1048576 kB\n")}, "proc/self/cgroup": {Data: []byte(c.groups)},
			"sys/fs/cgroup/" + c.file: {Data: []byte(c.text)},
		}
		if got := memoryLimit(root); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
