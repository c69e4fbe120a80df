package daemon

import (
	"net"
	"net/netip"
	"testing"
)

func TestAddressOfThePage(t *testing.T) {
	for _, c := range []struct {
		listen string
		hasTLS bool
		want   string
	}{
		{"127.0.0.1:9121", false, "http://127.0.0.1:9121/"},
		{"[2001:db8::1]:9121", false, "http://[2001:db8::1]:9121/"},
		{"[::]:9122", true, "https://kv1.example:9122/"},
	} {
		if got := pageAddress(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.listen)), "kv1.example:6379", c.hasTLS); got != c.want {
			t.Errorf("%s: got %s, want %s", c.listen, got, c.want)
		}
	}
}
