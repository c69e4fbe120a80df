package evict

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/ring"
)

// Keys share their stamps, and the stamps wrap during the test.
func TestLastUseIsNeverTooEarly(t *testing.T) {
	const keys = minStamps / 8
	u, random := newUses(0), rand.New(rand.NewPCG(1, 1))
	used, now := map[ring.Token]int64{}, int64(1<<32-keys-1)*stampUnit
	for range keys {
		token := ring.Token(random.Uint64() >> 2)
		now += 2 * stampUnit
		used[token] = now
		u.stamp(token, now)
	}
	exact := 0
	for token, at := range used {
		switch got := u.last(token, now); {
		case got == at:
			exact++
		case got < at || got > now:
			t.Errorf("used at %d, remembered as %d", at, got)
		}
	}
	if exact < keys*9/10 {
		t.Errorf("%d of %d times are exact", exact, keys)
	}
}

func TestEachUseIsDrainedOnce(t *testing.T) {
	u := newUses(0)
	for _, c := range []struct{ noted, want []ring.Token }{
		{[]ring.Token{5, 6, 5}, []ring.Token{5, 6}}, {nil, nil}, {[]ring.Token{5}, []ring.Token{5}},
	} {
		for _, token := range c.noted {
			u.note(token)
		}
		var got []ring.Token
		if u.drain(func(token ring.Token) { got = append(got, token) }); !slices.Equal(got, c.want) {
			t.Errorf("after %v: %v", c.noted, got)
		}
	}
}
