//go:build linux

package harness

import (
	"io"
	"net"
	"testing"
)

func TestBytesOfBothDirectionsCount(t *testing.T) {
	var k Kvstore
	near, far := net.Pipe()
	c := countingConn{near, &k.relayed}
	go func() {
		defer far.Close()
		_, _ = io.CopyN(far, far, 4) // a failure shows in the count
	}()
	if _, err := io.WriteString(c, "ping"); err != nil {
		t.Fatal(err)
	}
	if echo, err := io.ReadAll(c); err != nil || k.BytesBetweenNodes() != 8 {
		t.Errorf("%d bytes for the echo %q: %v", k.BytesBetweenNodes(), echo, err)
	}
}
