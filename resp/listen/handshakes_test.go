package listen

import (
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
)

// Nine clients queue up behind one that computes. Two of them leave.
func TestOrderOfHandshakes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	l, err := TCP(net.ListenConfig{}, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var h Handshakes
	var served []int // the turn guards it
	var all sync.WaitGroup
	allWait := make(chan struct{})
	length := func() int { h.mu.Lock(); defer h.mu.Unlock(); return h.computing + h.waiting.Len() }
	var clients []net.Conn
	for i := range 10 {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		socket, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		clients = append(clients, client)
		all.Go(func() {
			c := h.Queue(socket)
			defer c.Close()
			if _, err := io.ReadFull(c, make([]byte, 7)); err == nil {
				<-allWait
				served = append(served, i)
				c.Write([]byte("answer"))
			}
		})
		for client.Write([]byte("\x16\x03\x01\x00\x02hi")); length() <= i; {
			time.Sleep(time.Millisecond)
		}
	}
	clients[1].Close()
	for clients[8].Close(); length() > 8; {
		time.Sleep(time.Millisecond)
	}
	close(allWait)
	if all.Wait(); !slices.Equal(served, []int{0, 9, 7, 6, 2, 5, 4, 3}) || length() != 0 {
		t.Errorf("served %v, and %d are left", served, length())
	}
}
