//go:build linux

package harness

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"
)

// This file has a workload in the manner of a web application: cached pages, sessions in hashes, and one counter.

const (
	// ApplicationKeys is the number of pages, and of sessions. The pages fill several memtables.
	ApplicationKeys           = 50_000
	smallestPage, largestPage = 100, 50_000
	sessionFields             = 8
	// zipfExponent is about as near to Zipf's 1 as rand.Zipf allows.
	zipfExponent = 1.01
	// applicationTTL outlasts a run, so that slow servers have as many keys as fast ones.
	applicationTTL = "3600"
)

// pageSize returns the bytes of a page, whatever its popularity. The median is about 500, and the mean 4,000.
func pageSize(n int) int {
	share := float64(Mix(uint64(n))) / math.MaxUint64
	return int(smallestPage * math.Pow(largestPage/smallestPage, share*share))
}

func pageKey(n int) string    { return "page:" + strconv.Itoa(n) }
func sessionKey(n int) string { return "session:" + strconv.Itoa(n) }

// SomeText returns a random piece of Noise.
func SomeText(size int) string { return Noise()[rand.IntN(len(Noise())-size):][:size] }

// SetPage returns the command that writes page n.
func SetPage(n int) []string {
	return []string{"SET", pageKey(n), SomeText(pageSize(n)), "EX", applicationTTL}
}

// SetWholeSession returns the command that writes all fields of session n.
func SetWholeSession(n int) []string { return setSession(n, Numbers(0, sessionFields, 1)...) }

func setSession(n int, fields ...int) []string {
	command := []string{"HSET", sessionKey(n)}
	for _, field := range fields {
		command = append(command, "field"+strconv.Itoa(field), SomeText(smallestPage))
	}
	return command
}

// ApplicationMix returns a function that draws the commands of one client.
func ApplicationMix(keys int) func() []string {
	popular := rand.NewZipf(rand.New(rand.NewPCG(rand.Uint64(), 0)), zipfExponent, 1, uint64(keys-1))
	return func() []string {
		switch n, percent := int(popular.Uint64()), rand.IntN(100); {
		case percent < 60:
			return []string{"GET", pageKey(n)}
		case percent < 70:
			return SetPage(n)
		case percent < 85:
			return []string{"HGETALL", sessionKey(n)}
		case percent < 92:
			return setSession(n, rand.IntN(sessionFields))
		case percent < 95:
			return []string{"EXPIRE", sessionKey(n), applicationTTL}
		}
		return []string{"INCR", "visits"}
	}
}

// LoadApplication writes every page and session.
func LoadApplication(ctx context.Context, address string, keys int) error {
	all := Numbers(0, keys, 1)
	if err := Send(ctx, address, all, SetPage); err != nil {
		return err
	}
	return Send(ctx, address, all, SetWholeSession)
}
