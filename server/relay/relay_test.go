package relay

import (
	"io"
	"net"
	"testing"
	"time"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// The first byte chooses the delay, and arrives too. Close ends a connection that is open.
func TestRelay(t *testing.T) {
	echo, front := listen(t), listen(t)
	go func() {
		for c, err := echo.Accept(); err == nil; c, err = echo.Accept() {
			go func() { _, _ = io.Copy(c, c); _ = c.Close() }()
		}
	}()
	r := Start(front, echo.Addr().String(), func(first io.Reader) time.Duration {
		var b [1]byte
		_, _ = io.ReadFull(first, b[:])
		return time.Duration(b[0]) * time.Millisecond
	})
	var open []net.Conn
	for _, sent := range []string{"\x00near", "\x28far"} {
		c, err := net.Dial("tcp", front.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		began, got := time.Now(), make([]byte, len(sent))
		_, _ = io.WriteString(c, sent)
		_, err = io.ReadFull(c, got)
		if least := 2 * time.Duration(sent[0]) * time.Millisecond; err != nil || string(got) != sent || time.Since(began) < least {
			t.Errorf("%q came back as %q after %v: %v", sent, got, time.Since(began), err)
		}
		open = append(open, c)
	}
	r.Close()
	for _, c := range open {
		if n, err := c.Read(make([]byte, 1)); err == nil {
			t.Errorf("%d bytes after Close", n)
		}
	}
}
