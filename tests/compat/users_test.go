package compat

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestRightsMatchRedis applies random rules here and in Redis, and compares what they allow.
func TestRightsMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	ours, err := lab.Dial(process.Single(t).Client, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	rules := strings.Split("+@all,+@all,-@all,+@read,+@write,-@string,-@dangerous,+@pubsub,-@fast,+@keyspace,+@bitmap,-@geo,+@hyperloglog,-@scripting,+GET,-set,+select|1,-select,+config,"+
		"-config|get,+config|get,-xadd,~a*,%R~b*,%W~b*,%w~c?,%R~*,allkeys,resetkeys,resetkeys,&a*,&b1,allchannels,resetchannels,reset,clearselectors,"+
		"(+@all %R~c* &c*),(+@write ~b* ~c*),(+get,~a1),<absent,#short,+nosuch,+config|get|x,%X~a,(on)", ",")
	calls := strings.Split("get K,set K v,set K v get,mget K K,mset K v K v,copy K K,rename K K,exists K,strlen K,del K,incr K,expire K 1,ttl K,watch K,"+
		"lpush K v,lpop K,lmove K K left left,lmpop 2 K K left,hset K f v,hexists K f,sintercard 2 K K,zunionstore K 2 K K,sort K store K,"+
		"setbit K 1 1,bitop or K K,bitfield K get u8 0,bitfield K set u8 0 1,pfadd K,pfcount K,pfmerge K K,geoadd K 0 0 m,georadius K 0 0 1 m,"+
		"georadius K 0 0 1 m store K,geosearchstore K K frommember m byradius 1 m,lcs K K,fcall f 1 K,fcall_ro f 1 K,function list,function flush,"+
		"select 1,select 2,config get x,config set x y,flushall,auth x,publish K m,spublish K m,subscribe K K,psubscribe K,unsubscribe K", ",")
	names, rng := []string{"a1", "b1", "c1", "a*", "d"}, rand.New(rand.NewPCG(1, 2))
	for range 150 {
		batch := [][]string{{"acl", "setuser", "u", rules[rng.IntN(len(rules))], rules[rng.IntN(len(rules))]}}
		for _, call := range calls {
			for strings.Contains(call, "K") {
				call = strings.Replace(call, "K", names[rng.IntN(len(names))], 1)
			}
			batch = append(batch, strings.Fields("acl dryrun u "+call))
		}
		got, err := ours.Pipeline(time.Minute, batch...)
		want, theirs := redis.Pipeline(time.Minute, batch...)
		if err != nil || theirs != nil {
			t.Fatal(err, theirs)
		}
		for i := range batch {
			if got[i].String() != strings.Replace(want[i].String(), "This user", "User u", 1) { // the words of 7.0 and 7.2
				users, _ := ours.Do(time.Minute, "acl", "list")
				t.Fatalf("%q: %v, want %v; %v", batch[i], got[i], want[i], users)
			}
		}
	}
}

// TestRightsHoldOnEveryPath checks commands that run inside others, later, or on another node.
func TestRightsHoldOnEveryPath(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	root := process.Dial(t, nodes[0].Client)
	change := func(rules string) {
		t.Helper()
		root.Expect("ACL SETUSER app "+rules, "OK")
		there := process.Dial(t, nodes[1].Client)
		process.Await(t, func() bool { return there.Do("ACL", "LIST") == root.Do("ACL", "LIST") }, func() string { return "n2 lacks " + rules })
	}
	connect := func() *process.Conn {
		c := process.Dial(t, nodes[1].Client)
		c.Expect("AUTH app p", "OK")
		return c
	}
	const noKey, rights = "NOPERM No permissions to access a key", "reset on >p ~app:* %R~shared &news &sport +@all -del"
	change(rights)
	root.Expect("MSET secret s shared 1", "OK")
	c := connect()

	c.Expect("QUORUM CALL - - GET shared", "1")
	for _, call := range []string{"QUORUM CALL - - SET shared 2", "QUORUM CALL - - MGET shared secret", "QUORUM CALL - - VCLOCK GET secret", "QUORUM KEY secret",
		"QUORUM STRICT SET shared 2", "QUORUM STRICT VCLOCK FENCE secret", "VCLOCK FENCE secret"} {
		c.Expect(call, "-"+noKey)
	}
	c.ExpectPrefix("QUORUM CALL - - DEL app:1", "-NOPERM User app has no permissions to run the 'del' command")
	c.ExpectPrefix("QUORUM STRICT QUORUM CALL - - GET secret", "-ERR")
	c.Expect("QUORUM STRICT GET shared", "1")
	c.ExpectPrefix("QUORUM CALL - - QUORUM CALL - - GET secret", "-ERR")

	c.Expect("MULTI", "OK")
	c.Expect("GET secret", "-"+noKey)
	c.ExpectPrefix("EXEC", "-EXECABORT")
	c.Expect("MULTI", "OK")
	c.Expect("SET app:1 v", "QUEUED")
	change("resetkeys")
	c.Expect("EXEC", "-EXECABORT Transaction discarded because of: "+noKey)
	root.Expect("EXISTS app:1", "0")
	c.ExpectPrefix("ACL LOG 1", "[[count 1 reason key context multi object app:1 username app")
	change(rights)

	for i := range 12 { // the key decides which node runs the script
		for script, want := range map[string]string{
			"redis.call('get', 'shared')":                             "1",
			"redis.call('get', 'secret')":                             "-ERR ACL failure in script: No permissions to access a key",
			"redis.pcall('del', KEYS[1])":                             "-ERR ACL failure in script: User app has no permissions to run the 'del' command",
			"redis.call('publish', 'weather', 'x')":                   "-ERR ACL failure in script: No permissions to access a channel",
			"redis.acl_check_cmd('get', 'secret')":                    "(nil)",
			"redis.acl_check_cmd('set', KEYS[1])":                     "1",
			"redis.call('quorum', 'call', '-', '-', 'get', 'secret')": "-ERR",
		} {
			call := []string{"EVAL", "return " + script, "1", fmt.Sprint("app:", i)}
			alone := c.Do(call...)
			c.Do("MULTI")
			c.Do(call...)
			if queued := c.Do("EXEC"); !strings.HasPrefix(alone, want) || !strings.HasPrefix(queued, "["+want) {
				t.Errorf("%q: %s, and in a transaction %s; want %s", call, alone, queued, want)
			}
		}
	}

	c.Expect("RPUSH app:list secret", "1")
	c.Expect("SORT app:list BY nosort", "[secret]")
	c.Expect("SORT app:list ALPHA STORE app:copy STORE secret", "-"+noKey)
	c.ExpectPrefix("SORT app:list BY store GET *", "-ERR GET option of SORT denied")
	c.ExpectPrefix("QUORUM CALL - - SORT_RO app:list BY *", "-ERR BY option of SORT denied")
	c.ExpectPrefix("EVAL return(redis.call(unpack(ARGV))) 0 SORT app:list ALPHA GET *", "-ERR GET option of SORT denied")

	waiting := connect()
	if err := waiting.Raw(process.Encode("BLPOP", "app:queue", "0")); err != nil {
		t.Fatal(err)
	}
	process.Await(t, func() bool { return strings.Contains(c.Do("INFO", "clients"), "blocked_clients:1") }, func() string { return "BLPOP does not wait" })
	change("resetkeys")
	root.Expect("RPUSH app:queue job", "1")
	if got, err := waiting.Reply(); got != "-"+noKey {
		t.Errorf("BLPOP after the loss of its key: %s, %v", got, err)
	}
	root.Expect("LLEN app:queue", "1")

	news, sport := connect(), connect()
	news.Expect("SUBSCRIBE news", "[subscribe news 1]")
	sport.Expect("SUBSCRIBE sport", "[subscribe sport 1]")
	change("resetchannels &news")
	if !sport.Closed() {
		t.Error("a subscriber keeps a channel that its user has lost")
	}
	news.Expect("PING", "[pong ]")

	c.Expect("RESET", "RESET")
	c.Expect("ACL WHOAMI", "default")
	if killed := c.Do("CLIENT", "KILL", "USER", "app"); killed == "0" || !news.Closed() {
		t.Errorf("CLIENT KILL USER: %s", killed)
	}
}

func TestUsersInClientLibraries(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	for _, command := range [][]string{{goredis(t), "users", "-"}, python(t, "users")} {
		if out := run(t, "", command[0], append(command[1:], process.Single(t).Client)...); !strings.Contains(out, "passed") {
			t.Errorf("%s: %s", command, out)
		}
	}
}
