package operating

import (
	"container/list"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var hitRate = flag.Duration("hit-rate", 0, "how long TestHitRate runs; 0 runs a short case")

// infoNumber returns a field of INFO.
func infoNumber(t *testing.T, c *process.Conn, name string) int {
	t.Helper()
	found := regexp.MustCompile(`\b` + name + `:(\d+)`).FindStringSubmatch(c.Do("INFO", "memory", "stats"))
	if found == nil {
		t.Fatalf("INFO has no %s", name)
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// patient are timeouts for released programs, which fail requests under load, and for nodes that lack memory.
var patient = []string{"replication.read_timeout=30s", "replication.write_timeout=30s"}

// Ten times the limit is written without an error. The limit of one node holds for all its partitions.
func TestBoundedCache(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const limit, size = 2 << 20, 20_000
	nodes := process.Cluster(t, 3, "server.notify_keyspace_events=Ee", "cluster.partitions=16")
	c, listener, value := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client), strings.Repeat("v", size)
	listener.Do("SUBSCRIBE", "__keyevent@0__:evicted")
	c.Expect("CONFIG SET maxmemory 2mb maxmemory-policy volatile-lru", "OK")
	c.Expect("SET lasting 1", "OK")
	for i := range 10 * limit / size {
		if reply := c.Do("SET", fmt.Sprint("k", i), value, "EX", "1000"); reply != "OK" {
			t.Fatalf("write %d: %s", i, reply)
		}
	}
	if event := listener.Next(); !strings.Contains(event, "evicted") {
		t.Errorf("the event is %s", event)
	}
	c.Expect("EXISTS lasting", "1")
	evicted := 0
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		process.Await(t, func() bool { return infoNumber(t, c, "cache_size") < limit }, func() string { return n.Name + " is above the limit" })
		evicted += infoNumber(t, c, "evicted_keys")
	}
	if evicted < 8*limit/size {
		t.Errorf("%d keys were evicted", evicted)
	}
}

// A cache that cannot evict refuses writes that add data, and takes them again after a deletion.
func TestFullCache(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, policy := range []string{"noeviction", "volatile-lru"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			c := process.Dial(t, process.Single(t, "cache.max_size=100k", "cache.policy="+policy).Client)
			c.Do("SET", "large", strings.Repeat("v", 100_000))
			process.Await(t, func() bool { return strings.HasPrefix(c.Do("SET", "k", "1"), "-OOM") }, func() string { return "no OOM" })
			if reply := c.Do("EVAL", "return redis.call('set', KEYS[1], 1)", "1", "k"); !strings.HasPrefix(reply, "-OOM") {
				t.Errorf("a script gets %s", reply)
			}
			c.Expect("DEL large", "1")
			process.Await(t, func() bool { return c.Do("SET", "k", "1") == "OK" }, func() string { return "still OOM" })
			c.ExpectPrefix("CONFIG SET maxmemory 1000000gb", "-ERR")
			c.ExpectPrefix("CONFIG SET maxmemory-policy oldest", "-ERR")
			c.Expect("CONFIG SET maxmemory-policy allkeys-lfu", "OK") // as in a redis.conf
		})
	}
}

func TestFullCacheOfStrictKeysNamesTheProfile(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, process.Dynamo, "cache.max_size=100k", "cache.policy=allkeys-lru")
	c := process.Dial(t, n.Client)
	c.Do("QUORUM", "STRICT", "SET", "large", strings.Repeat("v", 100_000))
	awaitReply(t, c, "SET k 1", "'maxmemory'. The profile dynamo evicts no strict keys")
	mustRun(t, "cluster", "profile", "redis", "--yes", "--admin.listen="+n.Admin)
	awaitReply(t, c, "SET k 1", "OK")
}

// cachedSize is the length of the values in TestHitRate.
const cachedSize = 4000

// With reads of Zipf distribution, the hit rate is at least 0.9 of that of exact LRU with as many keys. The long
// case also compares with Redis, whose clock of uses counts only whole seconds.
func TestHitRate(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	room, requests, size := 600, 12_000, 1
	if *hitRate > 0 {
		room, requests, size = 5000, int(hitRate.Seconds()*4000), 3
	}
	nodes := process.Cluster(t, size, fmt.Sprint("cache.max_size=", room*cachedSize), "cache.policy=allkeys-lru")
	zipf, trace := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.01, 1, uint64(20*room)), make([]uint64, requests)
	for i := range trace {
		trace[i] = zipf.Uint64()
	}
	hits, keys := hitsOfServer(process.Dial(t, nodes[0].Client), trace)
	if t.Logf("kvstore: %d hits in %d reads with %d keys", hits, requests/2, keys); keys < room/2 {
		t.Error("the cache holds too few keys")
	}
	compare := func(name string, theirHits, theirKeys int) {
		t.Logf("%s: %d hits with %d keys; kvstore has %.3f of that", name, theirHits, theirKeys, float64(hits)/float64(theirHits))
		if hits*10 < theirHits*9 || theirKeys*100 < keys*98 {
			t.Errorf("kvstore has too few hits, or %s had less room", name)
		}
	}
	compare("exact LRU", hitsOfLRU(trace, keys), keys)
	if *hitRate > 0 {
		theirHits, theirKeys := hitsOfServer(redisWithRoom(t, keys), trace)
		compare("Redis", theirHits, theirKeys)
	}
}

// hitsOfServer reads the keys of a trace, and writes those that are missing. It returns the hits in the second
// half, and the mean number of keys there. The pace is bounded, because servers note uses by coarse clocks.
func hitsOfServer(c *process.Conn, trace []uint64) (hits, keys int) {
	value, looks := strings.Repeat("v", cachedSize), 0
	for i, number := range trace {
		key, isWarm := fmt.Sprint(number), i >= len(trace)/2
		if len(c.Do("GET", key)) < len(value) {
			c.Do("SET", key, value)
		} else if isWarm {
			hits++
		}
		if i%100 == 0 {
			time.Sleep(20 * time.Millisecond)
			if held, _ := strconv.Atoi(c.Do("DBSIZE")); isWarm {
				keys, looks = keys+held, looks+1
			}
		}
	}
	return hits, keys / looks
}

// redisWithRoom starts an empty Redis whose maxmemory is what so many keys take.
func redisWithRoom(t *testing.T, keys int) *process.Conn {
	address := process.FreeAddress(t)
	server := &lab.Server{Name: "redis-server", Dir: t.TempDir()}
	if err := server.RunRedis(t.Context(), address, "--maxmemory-policy", "allkeys-lru"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	c := process.Dial(t, address)
	for i := range keys {
		c.Do("SET", strconv.Itoa(i), strings.Repeat("v", cachedSize))
	}
	c.Expect(fmt.Sprint("CONFIG SET maxmemory ", infoNumber(t, c, "used_memory")), "OK")
	c.Expect("FLUSHALL", "OK")
	return c
}

// hitsOfLRU counts the hits in the second half of a trace.
func hitsOfLRU(trace []uint64, room int) (hits int) {
	order, held := list.New(), map[uint64]*list.Element{}
	for i, key := range trace {
		if held[key] == nil {
			held[key] = order.PushFront(key)
		} else if order.MoveToFront(held[key]); i >= len(trace)/2 {
			hits++
		}
		if order.Len() > room {
			delete(held, order.Remove(order.Back()).(uint64))
		}
	}
	return hits
}

func TestFullCacheOfProtectedKeysSaysWhy(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "cache.max_size=100k", "cache.policy=allkeys-lru", "cache.evict_databases=1")
	c := process.Dial(t, n.Client)
	c.Do("SET", "large", strings.Repeat("v", 100_000))
	awaitReply(t, c, "SET k 1", "'maxmemory'. Only the databases of cache.evict_databases are evicted")
	var status string
	process.Await(t, func() bool {
		status, _ = kvstore(t, "status", "--admin.listen="+n.Admin)
		return strings.Contains(status, "cache.evict_databases protects the keys that are left")
	}, func() string { return status })
	c.Expect("EXISTS large", "1")
	c.Expect("CONFIG SET maxmemory-databases 0,1", "OK")
	awaitReply(t, c, "SET k 1", "OK")
}
