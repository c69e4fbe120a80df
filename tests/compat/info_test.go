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

// omittedFields are the fields of INFO in Redis 7.4 that describe its build, its allocator, or a mechanism that works
// otherwise here.
var omittedFields = strings.Fields(`redis_build_id monotonic_clock atomicvar_api gcc_version clients_in_timeout_table
	used_memory_startup used_memory_vm_eval used_memory_vm_functions mem_not_counted_for_evict mem_aof_buffer
	allocator_allocated allocator_active allocator_resident allocator_frag_ratio allocator_frag_bytes allocator_rss_ratio
	allocator_rss_bytes rss_overhead_ratio rss_overhead_bytes expired_stale_perc expired_time_cap_reached_count
	expire_cycle_cpu_milliseconds total_eviction_exceeded_time current_eviction_exceeded_time dump_payload_sanitizations
	total_reads_processed total_writes_processed reply_buffer_shrinks reply_buffer_expands used_cpu_sys_main_thread
	used_cpu_user_main_thread allocator_muzzy expired_subkeys eventloop_cycles eventloop_duration_sum eventloop_duration_cmd_sum
	instantaneous_eventloop_cycles_per_sec instantaneous_eventloop_duration_usec`)

// newerFields are the other fields that Redis 7.4, whose version a node claims, has beyond the installed Redis 7.0.
var newerFields = strings.Fields(`listener0 pubsub_clients watching_clients total_watched_keys total_blocking_keys
	total_blocking_keys_on_nokey mem_overhead_db_hashtable_rehashing evicted_scripts client_query_buffer_limit_disconnections
	client_output_buffer_limit_disconnections acl_access_denied_auth acl_access_denied_cmd acl_access_denied_key
	acl_access_denied_channel`)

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
	theirs.Text = strings.Replace(theirs.Text, "listener1:", "listener0:", 1) // it has a socket, and the node a port
	c := process.Dial(t, process.Single(t).Client)
	c.Expect("CONFIG SET maxmemory 16mb maxmemory-policy allkeys-lfu maxmemory-samples 10", "OK")
	ours := c.Do("INFO")
	for _, field := range regexp.MustCompile(`\n(\w+):`).FindAllStringSubmatch(theirs.Text+"\n"+strings.Join(newerFields, ":\n")+":", -1) {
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

// awaitLines waits until INFO has some lines.
func awaitLines(t *testing.T, c *process.Conn, lines string) {
	t.Helper()
	for line := range strings.FieldsSeq(lines) {
		process.Await(t, func() bool { return strings.Contains(c.Do("INFO"), "\n"+line+"\r") }, func() string { return "INFO lacks " + line })
	}
}

func TestInfoCountsWhatClientsDo(t *testing.T) {
	need.Long(t)
	t.Parallel()
	node := process.Single(t)
	c := process.Dial(t, node.Client)
	c.Expect("XGROUP CREATE events g $ MKSTREAM", "OK")
	for _, command := range []string{"SUBSCRIBE a b", "PSUBSCRIBE *", "BLPOP q r 0", "BLPOP q 0", "XREAD BLOCK 0 STREAMS log $", "XREADGROUP GROUP g c BLOCK 0 STREAMS events >"} {
		process.Dial(t, node.Client).Send(command)
	}
	c.Expect("WATCH x y x", "OK")
	awaitLines(t, c, "pubsub_clients:2 watching_clients:1 total_watched_keys:2 total_blocking_keys:4 total_blocking_keys_on_nokey:1")
	awaitLines(t, c, "listener0:name=tcp,bind="+strings.Replace(node.Client, ":", ",port=", 1))
	c.Expect("UNWATCH", "OK")
	c.Do("CLIENT", "KILL", "SKIPME", "yes")
	awaitLines(t, c, "pubsub_clients:0 watching_clients:0 total_watched_keys:0 total_blocking_keys:0 total_blocking_keys_on_nokey:0")
}

func TestProtectedDatabaseReportsNoEviction(t *testing.T) {
	need.Long(t)
	t.Parallel()
	c := process.Dial(t, process.Single(t, "cache.max_size=16MiB", "cache.policy=allkeys-lru", "cache.evict_databases=1,12").Client)
	for db, policy := range map[string]string{"0": "noeviction", "1": "allkeys-lru", "2": "noeviction", "12": "allkeys-lru"} {
		c.Expect("SELECT "+db, "OK")
		awaitLines(t, c, "cache_policy:allkeys-lru maxmemory_policy:"+policy)
	}
	c.Expect("SELECT 0", "OK")
	if got := c.Do("CONFIG", "GET", "maxmemory-policy"); !strings.Contains(got, "allkeys-lru") {
		t.Errorf("CONFIG GET: %s", got)
	}
	c.Expect("CONFIG SET maxmemory-databases all", "OK")
	awaitLines(t, c, "maxmemory_policy:allkeys-lru")
}
