package migrate

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

func TestSampleHasKeysOfEachType(t *testing.T) {
	s := newSample()
	note := func(name string, kind rdb.Type, isExact bool) {
		s.note(key{name: name}, &value{digest: digest{kind: kind, elements: 1}}, isExact)
	}
	note("rare", rdb.Set, true)
	note("lost", rdb.Set, true)
	for i := range 100_000 {
		note(fmt.Sprint(i%50_000), rdb.String, true)
	}
	note("lost", rdb.Set, false)
	if n := len(s.keys); s.keys[key{name: "rare"}] != rdb.Set || s.sizes[rdb.Set] != 1 || n < sampleKeys/3 || n > sampleKeys+1 {
		t.Errorf("%d keys, by type %v", n, s.sizes)
	}
}

func TestWhichReadingsAgree(t *testing.T) {
	read := func(kind, texts string) reading {
		r := client.Reply{Kind: '$', Text: []byte(texts)}
		if strings.Contains(texts, " ") {
			r = client.Reply{Kind: '*'}
			for text := range strings.FieldsSeq(texts) {
				r.Items = append(r.Items, client.Reply{Kind: '$', Text: []byte(text)})
			}
		}
		return reading{kind: kind, ttl: -1, texts: textsOf(kind, r)}
	}
	for _, c := range []struct {
		a, b reading
		want bool
	}{
		{read("string", "09603"), read("string", "9603"), false},
		{read("list", "a b"), read("list", "b a"), false},
		{read("set", "a b"), read("set", "b a"), true},
		{read("set", "a b"), read("list", "a b"), false},
		{read("hash", "a 1 b 2"), read("hash", "b 2 a 1"), true},
		{read("hash", "a 1 b 2"), read("hash", "a 2 b 1"), false},
		{read("zset", "a -0 b 0.10000000000000001"), read("zset", "a 0 b 0.1"), true},
		{read("zset", "07 1"), read("zset", "7 1"), false},
		{read("ReJSON-RL", `{"a":1.50,"b":"07"}`), read("ReJSON-RL", `{"b":"07","a":1.5}`), true},
		{read("ReJSON-RL", `["07"]`), read("ReJSON-RL", `["7"]`), false},
		{reading{kind: "string", ttl: 60_000}, reading{kind: "string", ttl: -1}, false},
		{reading{kind: "string", ttl: 60_000}, reading{kind: "none", ttl: -2}, false},
		{reading{kind: "string", ttl: 5}, reading{kind: "none", ttl: -2}, true},
	} {
		if c.a.agreesWith(c.b) != c.want || c.b.agreesWith(c.a) != c.want {
			t.Errorf("%+v and %+v: want %v", c.a, c.b, c.want)
		}
	}
}
