package migrate

import (
	"strings"
	"testing"
)

func TestGapsOfSettings(t *testing.T) {
	cache := settings{policy: "allkeys-lru"}
	for _, c := range []struct {
		origin, destination settings
		want                string
	}{
		{cache, cache, ""},
		{cache, settings{}, "CONFIG SET maxmemory-policy allkeys-lru, and CONFIG SET maxmemory SIZE"},
		{settings{}, cache, "CONFIG SET maxmemory-policy noeviction"},
		{settings{policy: "volatile-lru"}, cache, "CONFIG SET maxmemory-policy volatile-lru"},
		{settings{events: "xE"}, settings{events: "gK"}, "notify-keyspace-events 'gxKE'"},
		{settings{events: eventClasses + "oK"}, settings{}, "notify-keyspace-events 'AK'"},
		{settings{events: "xE"}, settings{events: eventClasses + "KE"}, ""},
		{settings{events: "gx"}, settings{}, ""},
		{settings{events: "KE"}, settings{}, ""},
		{settings{hidesEvents: true}, settings{}, ""},
		{settings{hidesEvents: true, hasListeners: true}, settings{}, "may listen"},
	} {
		if got := c.origin.compare(c.destination, "a", "b").String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "%!") {
			t.Errorf("from %+v to %+v: %q, want %q", c.origin, c.destination, got, c.want)
		}
	}
}
