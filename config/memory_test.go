package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestFitMemory(t *testing.T) {
	machine, container := MemoryLimit{Bytes: 8 * GiB}, MemoryLimit{256 * MiB, true}
	for _, c := range []struct {
		limit         MemoryLimit
		setting, want string // the budget, the cache and a memtable; or words of the error
	}{
		{machine, "", "6GiB 256MiB 64MiB"},
		{container, "", "192MiB 18MiB 4MiB"},
		{machine, "server.memory_budget=1Gi", "1GiB 256MiB 64MiB"},
		{machine, "server.memory_budget=4Gi", "4GiB 1GiB 64MiB"},
		{MemoryLimit{8 * GiB, true}, "", "6GiB 1536MiB 64MiB"},
		{MemoryLimit{8 * GiB, true}, "storage.cache_size=64MiB", "6GiB 64MiB 64MiB"},
		{machine, "server.memory_budget=256Mi", "256MiB 36MiB 9MiB"},
		{container, "storage.cache_size=64MiB", "192MiB 64MiB 4MiB"},
		{container, "storage.cache_size=128MiB", "224MiB 128MiB 4MiB"},
		{machine, "storage.cache_size=7GiB", "8480MiB 7GiB 64MiB"},
		{container, "storage.cache_size=256MiB", "(the container's limit of 256MiB): too small for storage.cache_size = 256MiB, 4 times storage.memtable_size"},
		{machine, "server.memory_budget=64Mi", "at least 88MiB"},
		{container, "server.memory_budget=1Gi", "more than the limit of the container"},
	} {
		var settings []Setting
		if key, value, given := strings.Cut(c.setting, "="); given {
			settings = []Setting{{key, value, "test"}}
		}
		config, err := Load(settings)
		if err == nil {
			err = config.FitMemory(c.limit)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%v %v %v", config.Server.MemoryBudget, config.Storage.CacheSize, config.Storage.MemtableSize)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v, %s: %s, want %s", c.limit, c.setting, got, c.want)
		}
	}
}
