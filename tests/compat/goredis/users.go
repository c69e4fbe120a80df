package main

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
)

// users makes every ACL call of go-redis, in RESP3.
func users(ctx context.Context, address string) {
	check := func(cmd redis.Cmder, right bool) {
		if !right {
			fail("%v", cmd)
		}
	}
	has := func(cmd *redis.StringSliceCmd, want string) { check(cmd, slices.Contains(cmd.Val(), want)) }
	is := func(cmd interface {
		redis.Cmder
		Val() string
	}, want string) {
		check(cmd, cmd.Val() == want)
	}
	root := redis.NewClient(&redis.Options{Addr: address, Protocol: 3})
	password := root.ACLGenPass(ctx, 256)
	check(password, len(password.Val()) == 64)
	is(root.ACLSetUser(ctx, "app", "on", ">"+password.Val(), "~app:*", "+@all"), "OK")
	has(root.ACLUsers(ctx), "app")
	has(root.ACLList(ctx), "user default on nopass sanitize-payload ~* &* +@all")
	has(root.ACLCat(ctx), "read")
	has(root.ACLCatArgs(ctx, &redis.ACLCatArgs{Category: "read"}), "get")
	is(root.ACLDryRun(ctx, "app", "get", "k"), "User app has no permissions to access the 'k' key")

	app := redis.NewClient(&redis.Options{Addr: address, Protocol: 3, Username: "app", Password: password.Val()})
	is(app.ACLWhoAmI(ctx), "app")
	is(root.ACLLogReset(ctx), "OK")
	for range 2 {
		get := app.Get(ctx, "k")
		check(get, redis.IsPermissionError(get.Err()))
	}
	log := root.ACLLog(ctx, 10)
	check(log, len(log.Val()) == 1 && log.Val()[0].Count == 2 && log.Val()[0].ClientInfo.User == "app")
	deleted := root.ACLDelUser(ctx, "app")
	check(deleted, deleted.Val() == 1)
}
