package main

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"
)

// filters makes the calls on Bloom filters, in both protocols.
func filters(ctx context.Context, address string) {
	for protocol := 2; protocol <= 3; protocol++ {
		c, k := redis.NewClient(&redis.Options{Addr: address, Protocol: protocol}), fmt.Sprint("go-redis", protocol)
		replies(c.BFReserve(ctx, k, 0.001, 2), "OK")
		replies(c.BFReserveExpansion(ctx, k+"a", 0.01, 10, 3), "OK")
		replies(c.BFReserveNonScaling(ctx, k+"b", 0.01, 10), "OK")
		replies(c.BFReserveWithArgs(ctx, k+"c", &redis.BFReserveOptions{Capacity: 10, Error: 0.01, Expansion: 4}), "OK")
		replies(c.BFAdd(ctx, k, 1), "true")
		replies(c.BFMAdd(ctx, k, 1, 2, 3), "[false true true]")
		replies(c.BFInsert(ctx, k, &redis.BFInsertOptions{Capacity: 5, Error: 0.1, Expansion: 2, NoCreate: true}, 4), "[true]")
		replies(c.BFExists(ctx, k, 4), "true")
		replies(c.BFCard(ctx, k), "4")
		replies(c.BFInfo(ctx, k), "{6 184 2 4 2}")
		replies(c.BFInfoCapacity(ctx, k), "{6 0 0 0 0}")
		replies(c.BFInfoExpansion(ctx, k+"a"), "{0 0 0 0 3}")
		for piece := c.BFScanDump(ctx, k, 0).Val(); piece.Iter != 0; piece = c.BFScanDump(ctx, k, piece.Iter).Val() {
			replies(c.BFLoadChunk(ctx, k+"copy", piece.Iter, piece.Data), "OK")
		}
		replies(c.BFMExists(ctx, k+"copy", 1, 4, 5), "[true true false]")
	}
}

func replies[T any](cmd interface {
	Name() string
	Result() (T, error)
}, expected string) {
	got, err := cmd.Result()
	want(cmd.Name(), got, err, expected)
}
