package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

// followSentinels answers each line of standard input with a write and the port of the master.
func followSentinels(ctx context.Context, password string, addresses []string) {
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addresses, SentinelPassword: password, ReadTimeout: time.Second})
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := client.Incr(ctx, "go-redis").Err(); err != nil {
			fmt.Println("error")
			continue
		}
		fmt.Println(client.ConfigGet(ctx, "port").Val()["port"])
	}
}
