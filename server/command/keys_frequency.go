package command

import (
	"context"
	"math"
	"sync"
	"time"

	"kvstore/cluster/coordinator/hot"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// ratesLast is how long OBJECT FREQ uses the same rates. redis-cli --hotkeys asks for every key, and each
// question must not reach all nodes.
const ratesLast = time.Second

// leastFrequency is what Redis gives a new key. Only the busiest keys have a known rate, and 0 would call the others unused.
const leastFrequency = 5

// KeyRates are the requests per second of the busiest keys of the cluster.
type KeyRates struct {
	// Hot returns the busiest keys of all members that answer.
	Hot func(ctx context.Context, top int) (sum *hot.Report, silent int)

	mu    sync.Mutex
	rates map[ring.Token]float64 // guarded by mu
	until time.Time              // guarded by mu
}

// of returns the rate of a key, 0 if it is not among the busiest. k may be nil.
func (k *KeyRates) of(ctx context.Context, token ring.Token) float64 {
	if k == nil {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Now().After(k.until) {
		report, _ := k.Hot(context.WithoutCancel(ctx), math.MaxInt) // other clients share the result
		k.rates, k.until = make(map[ring.Token]float64), time.Now().Add(ratesLast)
		for _, key := range report.Keys {
			k.rates[key.Token] = key.Reads + key.Writes
		}
	}
	return k.rates[token]
}

// opFrequency replies nil for a missing key, and nothing for others.
var opFrequency = &op.Op{Name: "object|freq", Run: ifExists(func(*op.Call) {})}

func runObjectFrequency(ctx context.Context, c *Ctx) {
	db, key := c.Session.DB, c.Args[2]
	missing, err := c.Do(ctx, opFrequency, db, key)
	switch {
	case err != nil:
		c.Err = err
	case len(missing) > 0:
		c.Null()
	default:
		c.Int(leastFrequency + int64(math.Ceil(c.Env.Rates.of(ctx, ring.TokenOf(db, key)))))
	}
}
