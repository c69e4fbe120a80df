//go:build linux

package harness

import (
	"bytes"
	"net"
	"sync"
	"time"
)

// relay passes connections on to an address, and delays their bytes in both directions.
type relay struct {
	net.Listener
	to    string
	delay time.Duration
	wg    sync.WaitGroup
}

func startRelay(listen, to string, delay time.Duration) (*relay, error) {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, err
	}
	r := &relay{Listener: l, to: to, delay: delay}
	r.wg.Go(r.accept)
	return r, nil
}

// close returns when all connections have ended, as they do with the processes at their ends.
func (r *relay) close() {
	_ = r.Close()
	r.wg.Wait()
}

func (r *relay) accept() {
	for {
		a, err := r.Accept()
		if err != nil {
			return
		}
		b, err := net.Dial("tcp", r.to)
		if err != nil {
			_ = a.Close()
			continue
		}
		r.wg.Go(func() { r.pass(a, b) })
		r.wg.Go(func() { r.pass(b, a) })
	}
}

// pass copies from one connection to another. A sender that is further ahead than the line holds has to wait.
func (r *relay) pass(to, from net.Conn) {
	type piece struct {
		due   time.Time
		bytes []byte
	}
	line := make(chan piece, 4096)
	defer close(line)
	r.wg.Go(func() {
		defer to.Close()
		for p := range line {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.bytes) // the other direction reads the error
		}
	})
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		line <- piece{time.Now().Add(r.delay), bytes.Clone(buffer[:n])}
	}
}
