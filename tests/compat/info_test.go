package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// omittedFields are the fields of INFO in Redis 7.0 that describe its build, its allocator, or a mechanism that works
// otherwise here.
var omittedFields = strings.Fields(`redis_build_id monotonic_clock atomicvar_api gcc_version clients_in_timeout_table
	used_memory_startup used_memory_vm_eval used_memory_vm_functions mem_not_counted_for_evict mem_aof_buffer
	allocator_allocated allocator_active allocator_resident allocator_frag_ratio allocator_frag_bytes allocator_rss_ratio
	allocator_rss_bytes rss_overhead_ratio rss_overhead_bytes expired_stale_perc expired_time_cap_reached_count
	expire_cycle_cpu_milliseconds total_eviction_exceeded_time current_eviction_exceeded_time dump_payload_sanitizations
	total_reads_processed total_writes_processed reply_buffer_shrinks reply_buffer_expands used_cpu_sys_main_thread
	used_cpu_user_main_thread`)

func TestFieldsOfInfoMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	theirs, err := redis.Do(lab.Patience, "INFO")
	if err != nil {
		t.Fatal(err)
	}
	c := process.Dial(t, process.Single(t, "server.scope=cluster").Client)
	c.Expect("CONFIG SET maxmemory 16mb maxmemory-policy allkeys-lfu maxmemory-samples 10", "OK")
	ours := c.Do("INFO")
	for _, field := range regexp.MustCompile(`\n(\w+):`).FindAllStringSubmatch(theirs.Text, -1) {
		if has, isOmitted := strings.Contains(ours, field[0]), slices.Contains(omittedFields, field[1]); has == isOmitted {
			t.Errorf("%s: INFO has it: %v, it is listed as omitted: %v", field[1], has, isOmitted)
		}
	}
	for _, want := range []string{`used_memory:\d{1,4}\r`, `used_memory_rss:\d{7}`, `total_system_memory:\d{9}`, `maxmemory_policy:allkeys-lru`} {
		if !regexp.MustCompile(want).MatchString(ours) {
			t.Errorf("an empty cache lacks %s", want)
		}
	}
}
