// Package relay passes TCP connections on to an address, and delays their bytes. It puts a distance between nodes
// on one machine, without root, for the demo and for benchmarks. A node does not know of it: it only announces the
// address of its relay.
package relay

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// Delay returns the delay of a connection in each direction. It may read the first bytes, which the relay still
// passes on. Calls may be concurrent.
type Delay func(first io.Reader) time.Duration

// Relay is a listener with its connections.
type Relay struct {
	ctx   context.Context
	stop  context.CancelFunc
	to    string
	delay Delay
	wg    sync.WaitGroup
}

// Start passes on the connections of a listener, until Close closes it.
func Start(l net.Listener, to string, delay Delay) *Relay {
	r := &Relay{to: to, delay: delay}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.wg.Go(func() {
		<-r.ctx.Done()
		_ = l.Close()
	})
	r.wg.Go(func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			r.wg.Go(func() { r.serve(near) })
		}
	})
	return r
}

// Close ends all connections, and waits for their goroutines.
func (r *Relay) Close() {
	r.stop()
	r.wg.Wait()
}

func (r *Relay) serve(near net.Conn) {
	defer near.Close()
	far, err := new(net.Dialer).DialContext(r.ctx, "tcp", r.to)
	if err != nil {
		return
	}
	end := func() { _, _ = near.Close(), far.Close() }
	defer context.AfterFunc(r.ctx, end)()
	var first bytes.Buffer
	delay := r.delay(io.TeeReader(near, &first))
	var both sync.WaitGroup
	both.Go(func() { pass(near, far, delay); end() })
	both.Go(func() { pass(far, io.MultiReader(&first, near), delay); end() })
	both.Wait()
}

// linePieces bounds the reads that are under way in one direction. A sender that is further ahead has to wait.
const linePieces = 4096

// pass copies until from ends, and returns when the last bytes have arrived.
func pass(to io.Writer, from io.Reader, delay time.Duration) {
	if delay == 0 {
		_, _ = io.Copy(to, from) // an error ends the connection
		return
	}
	type piece struct {
		due   time.Time
		bytes []byte
	}
	line := make(chan piece, linePieces)
	go func() { // ends with the loop below
		defer close(line)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if line <- (piece{time.Now().Add(delay), bytes.Clone(buffer[:n])}); err != nil {
				return
			}
		}
	}()
	for p := range line {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.bytes) // the other direction reads the error
	}
}
