// Command goredis runs tests of kvstore through go-redis: the scenario that the package comment of
// tests/compat describes, and workloads that continue while nodes join and die. It is a separate
// module, so that the client is not a dependency of kvstore.
//
//	goredis scenario single|cluster PREFIX ADDRESS...
//	goredis workload FILE ADDRESS...       writes until standard input ends
//	goredis verify FILE ADDRESS...         reads the keys of the workload
//	goredis sentinel PASSWORD ADDRESS...   prints the port of the master for each line of standard input
//	goredis tls CA ADDRESS [CERT KEY]      prints the reply to PING, or the error
//	goredis users - ADDRESS                makes all ACL calls
//	goredis filters - ADDRESS              makes the calls on Bloom filters
//	goredis count - ADDRESS...             prints the number of keys of all masters
//	goredis moving PREFIX ADDRESS...       writes until standard input ends, and reads all keys
package main

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	if len(os.Args) < 4 {
		fail("too few arguments")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	switch os.Args[1] {
	case "scenario":
		s := &scenario{ctx: ctx, prefix: os.Args[3] + ":", client: connect(os.Args[2] == "cluster", os.Args[4:])}
		s.run()
		s.client.Close()
	case "workload":
		workload(ctx, os.Args[2], connect(true, os.Args[3:]))
	case "sentinel":
		followSentinels(ctx, os.Args[2], os.Args[3:])
	case "tls":
		pingByTLS(ctx, os.Args[2], os.Args[3], os.Args[4:])
	case "users":
		users(ctx, os.Args[3])
	case "filters":
		filters(ctx, os.Args[3])
	case "verify":
		verify(ctx, os.Args[2], connect(true, os.Args[3:]))
	case "count":
		count(ctx, connect(true, os.Args[3:]).(*redis.ClusterClient))
	case "moving":
		runMoving(ctx, connect(true, os.Args[3:]), os.Args[2]+":")
	default:
		fail("unknown: %s", os.Args[1])
	}
	fmt.Println("passed")
}

// reload is the interval at which the cluster client reloads the slots. A MOVED reply causes a
// reload at once, but a dead node sends none. The default is a minute.
const reload = 500 * time.Millisecond

func connect(cluster bool, addresses []string) redis.UniversalClient {
	if cluster {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses, Protocol: 3, ClusterStateReloadInterval: reload, ReadTimeout: 20 * time.Second})
	}
	return redis.NewClient(&redis.Options{Addr: addresses[0], Protocol: 3})
}

// count implements the section "Counts" of the package comment of tests/compat.
func count(ctx context.Context, client *redis.ClusterClient) {
	size, err := client.DBSize(ctx).Result()
	if err != nil {
		fail("DBSIZE: %v", err)
	}
	var scanned atomic.Int64
	err = client.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
		keys := master.Scan(ctx, 0, "*", 100).Iterator()
		for keys.Next(ctx) {
			scanned.Add(1)
		}
		return keys.Err()
	})
	if err != nil {
		fail("SCAN: %v", err)
	}
	fmt.Printf("DBSIZE %d, SCAN %d\n", size, scanned.Load())
}

func fail(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "goredis: "+format+"\n", args...)
	os.Exit(1)
}
