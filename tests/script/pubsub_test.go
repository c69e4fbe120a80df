package script

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// clusterOfFour starts nodes with several event loops. Of four nodes, one is no replica of each key.
// With dynamo each node is a primary, and events come in both modes.
func clusterOfFour(t *testing.T) []*process.Node {
	return process.Cluster(t, 4, process.Dynamo, "server.loops=4")
}

func TestMessagesOverAllNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := clusterOfFour(t)
	t.Run("order", func(t *testing.T) { testMessageOrder(t, nodes) })
	t.Run("slow subscriber", func(t *testing.T) { testSlowSubscriber(t, nodes) })
	t.Run("keyspace events", func(t *testing.T) { testKeyspaceEvents(t, nodes) })
	t.Run("paired events", func(t *testing.T) { testPairedEvents(t, nodes) })
	t.Run("tracking", func(t *testing.T) { testCacheEndsFresh(t, nodes) })
	t.Run("tracked programs", func(t *testing.T) { testTrackedPrograms(t, nodes) })
	t.Run("restart", func(t *testing.T) { testSubscriptionOutlivesPeer(t, nodes) })
}

// The message of a transaction passes others if a node is 0.1 s late, so only the simulator asserts its place; see
// tests/sim/order_travel_test.go.
func testMessageOrder(t *testing.T, nodes []*process.Node) {
	sub, pub := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	for i := range 50 {
		sub.Expect("SUBSCRIBE c", "[subscribe c 1]")
		large := strings.Repeat("x", 1+i/45<<20)
		pub.Send("PUBLISH c "+large, "MULTI", fmt.Sprint("SET k", i, " v"), "PUBLISH c queued", "EXEC", "PUBLISH c last")
		pub.ExpectNext("1", "OK", "QUEUED", "QUEUED", "[OK 1]", "1")
		got := []string{sub.Next(), sub.Next(), sub.Next()}
		plain := slices.DeleteFunc(slices.Clone(got), func(m string) bool { return m == "[message c queued]" })
		if want := []string{"[message c " + large + "]", "[message c last]"}; !slices.Equal(plain, want) {
			t.Fatalf("got %.30q, want %.30q and the message of the transaction", got, want)
		}
		sub.Expect("UNSUBSCRIBE", "[unsubscribe c 0]")
		pub.Expect("PUBSUB NUMSUB c", "[c 0]")
	}
}

func testSlowSubscriber(t *testing.T, nodes []*process.Node) {
	deaf, sub, pub := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	sub.Expect("CONFIG SET server.subscriber_limit 1MiB", "OK")
	deaf.Expect("SSUBSCRIBE s", "[ssubscribe s 1]")
	sub.Expect("SSUBSCRIBE s", "[ssubscribe s 1]")
	payload := strings.Repeat("x", 200<<10)
	for range 1000 {
		receivers := pub.Do("SPUBLISH", "s", payload)
		if sub.ExpectNext("[smessage s " + payload + "]"); receivers == "1" {
			return
		}
	}
	t.Error("the subscriber that does not read is still there")
}

func testKeyspaceEvents(t *testing.T, nodes []*process.Node) {
	sub, c := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	c.Expect("CONFIG SET notify-keyspace-events nmAK", "OK")
	defer c.Do("CONFIG", "SET", "notify-keyspace-events", "")
	c.Expect("CONFIG GET notify-keyspace-events", "[notify-keyspace-events AnKm]")
	sub.Expect("PSUBSCRIBE *:e?", "[psubscribe *:e? 1]")
	event := func(key int, name string) string {
		return fmt.Sprintf("[pmessage *:e? __keyspace@0__:e%d %s]", key, name)
	}
	var got, want []string
	for i := range 10 {
		for _, step := range [][2]string{
			{"GET #", "keymiss"}, {"SET # 1 EX 900", "new set expire"}, {"SETNX # 2", ""},
			{"MULTI,INCR #,SET other 1,PERSIST #,EXEC", "incrby persist"}, {"DEL #", "del"},
		} {
			for command := range strings.SplitSeq(strings.ReplaceAll(step[0], "#", fmt.Sprint("e", i)), ",") {
				c.Do(strings.Fields(command)...)
			}
			for name := range strings.FieldsSeq(step[1]) {
				sub.ExpectNext(event(i, name))
			}
		}
	}
	c.Expect("CONFIG SET notify-keyspace-events Kx", "OK")
	for i := range 10 {
		c.Expect(fmt.Sprintf("SET e%d v PX 50", i), "OK")
		want = append(want, event(i, "expired"))
	}
	for range want {
		got = append(got, sub.Next())
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// testCacheEndsFresh reads a key again after each invalidation, while other nodes increment it. If
// an invalidation is missing or too early, the client waits in vain with an old value.
func testCacheEndsFresh(t *testing.T, nodes []*process.Node) {
	const increments = 3
	cache, plain, queued := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client), process.Dial(t, nodes[2].Client)
	cache.Do("HELLO", "3")
	cache.Expect("CLIENT TRACKING ON NOLOOP", "OK")
	reply := func() (text string) {
		for text = cache.Next(); strings.HasPrefix(text, "[invalidate"); {
			text = cache.Next()
		}
		return text
	}
	for i := range 30 {
		key := fmt.Sprint("cached", i)
		cache.Send("SET "+key+" 0", "GET "+key)
		if got := reply() + reply(); got != "OK0" {
			t.Fatal(got)
		}
		var writers sync.WaitGroup
		writers.Go(func() {
			for range increments {
				plain.Do("INCR", key)
			}
		})
		writers.Go(func() {
			for range increments {
				queued.Do("MULTI")
				queued.Do("INCR", "other")
				queued.Do("INCR", key)
				queued.Do("EXEC")
			}
		})
		for value := "0"; value != strconv.Itoa(2*increments); value = reply() {
			cache.Next()
			cache.Send("GET " + key)
		}
		writers.Wait()
	}
}

// testTrackedPrograms reads like rueidis, in a transaction, and in a script that does not declare the key.
func testTrackedPrograms(t *testing.T, nodes []*process.Node) {
	writer := process.Dial(t, nodes[0].Client)
	for _, n := range nodes {
		cache, key := process.Dial(t, n.Client), "{p}"+n.Name
		cache.Do("HELLO", "3")
		cache.Send("CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "MULTI", "PTTL "+key, "GET "+key, "EXEC", "GET "+key+"-plain",
			"CLIENT CACHING YES", "EVAL return(redis.call('get',KEYS[1]..'-script')) 1 "+key)
		cache.ExpectNext("OK", "OK", "OK", "QUEUED", "QUEUED", "[-2 (nil)]", "(nil)", "OK", "(nil)")
		writer.Expect("SET "+key+"-plain v", "OK")
		for _, cached := range []string{key, key + "-script"} {
			writer.Expect("EVAL return(redis.call('set',KEYS[1],'v')) 1 "+cached, "OK")
			cache.ExpectNext("[invalidate [" + cached + "]]")
		}
	}
}

func testSubscriptionOutlivesPeer(t *testing.T, nodes []*process.Node) {
	sub, cache := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[0].Client)
	sub.Expect("SUBSCRIBE r", "[subscribe r 1]")
	cache.Do("HELLO", "3")
	cache.Expect("CLIENT TRACKING ON BCAST PREFIX none", "OK")
	nodes[1].Kill()
	cache.ExpectNext("[invalidate (nil)]")
	pub := process.Dial(t, nodes[1].Start().Client)
	process.Await(t, func() bool { return pub.Do("PUBLISH", "r", "back") == "1" }, func() string { return "the node knows no subscriber" })
	sub.ExpectNext("[message r back]")
}
