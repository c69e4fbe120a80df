package resp

import (
	"crypto/tls"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Handshakes compute in turn. Neither a silent client nor the wait for a turn fails any of them.
func TestHandshakesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var computing atomic.Int64
		turns := max(runtime.GOMAXPROCS(0)/2, 1)
		certificate := selfSigned(t).Certificates[0]
		l := newLobby(newSecurity(Options{TLS: &tls.Config{SessionTicketsDisabled: true}}))
		l.security.config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if n := computing.Add(1); n > int64(turns) {
				t.Errorf("%d handshakes compute at once", n)
			}
			defer computing.Add(-1)
			time.Sleep(handshakeTimeout / 4)
			return &certificate, nil
		}
		var all sync.WaitGroup
		for i := range 10 * turns {
			near, far := net.Pipe()
			isSilent := i%5 == 0
			all.Go(func() {
				if _, err := l.handshake(t.Context(), near); (err != nil) != isSilent {
					t.Errorf("client %d: %v", i, err)
				}
				near.Close()
			})
			if !isSilent {
				all.Go(func() { _ = tls.Client(far, &tls.Config{InsecureSkipVerify: true}).Handshake() }) // the server's side reports
			}
		}
		all.Wait()
	})
}
