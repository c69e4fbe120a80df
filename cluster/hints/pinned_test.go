package hints

import (
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/tests/pinned"
)

func TestPinnedHints(t *testing.T) {
	p := pinned.Open(t)
	k := replica.Key{Token: 0x1faa075bd233109c, DB: 2, Name: []byte("key")}
	p.Check("key", AppendKey(nil, 7, k))
	p.Check("value", appendValue(nil, time.UnixMilli(1e12), 300))
	p.Check("item", AppendItem(nil, &Item{Key: k, Object: []byte("object")}))
	p.Check("answer", (&Answer{Grant: Grant{Window: 500, Pause: time.Second}, Held: []bool{true, false, true}}).Append(nil))
}
