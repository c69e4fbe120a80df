package cli

import (
	"io/fs"
	"path"
	"strconv"
	"strings"

	"kvstore/config"
)

// memoryLimit returns the lowest limit of the process's control groups and their ancestors, or else the
// memory of the machine. root is the root of the file system.
func memoryLimit(root fs.FS) (limit config.MemoryLimit) {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // a missing file sets no limit
		return string(text)
	}
	if _, rest, found := strings.Cut(read("proc/meminfo"), "MemTotal:"); found {
		number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
		kib, _ := strconv.ParseInt(number, 10, 64)
		limit.Bytes = config.ByteSize(kib) * config.KiB
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		mount, file := "sys/fs/cgroup", "memory.max"
		if strings.Contains(","+controllers+",", ",memory,") { // version 1
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if controllers != "" {
			continue
		}
		// A container may see its own group as the root.
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			n, err := strconv.ParseInt(strings.TrimSpace(read(path.Join(mount, group, file))), 10, 64)
			if bytes := config.ByteSize(n); err == nil && bytes > 0 && (limit.Bytes == 0 || bytes < limit.Bytes) {
				limit = config.MemoryLimit{Bytes: bytes, IsContainer: true}
			}
			if group == "/" {
				break
			}
		}
	}
	return limit
}
