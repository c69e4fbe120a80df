package resp

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"kvstore/resp/listen"
)

// security says which connections are encrypted, and keeps account of their handshakes.
type security struct {
	config  *tls.Config // nil for plain TCP
	isPlain func(local net.Addr) bool
	logger  zerolog.Logger // drops lines, because any stranger can cause one
	failed  atomic.Int64
}

func newSecurity(o Options) *security {
	return &security{config: o.TLS, isPlain: listen.Matcher(o.PlainAddr), logger: o.Logger.Sample(&zerolog.BurstSampler{Burst: 5, Period: time.Minute})}
}

// covers reports whether a connection is encrypted.
func (s *security) covers(nc net.Conn) bool {
	return s.config != nil && nc.LocalAddr().Network() != "unix" && !s.isPlain(nc.LocalAddr())
}

// note takes the outcome of a handshake, and returns it. It is no failure if the server stops, or if a client leaves
// without a word, as health checks do.
func (s *security) note(c *tls.Conn, err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed) {
		return err
	}
	hasLeft := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if !hasLeft || c.ConnectionState().Version != 0 {
		s.logger.Warn().Err(err).Stringer("client", c.RemoteAddr()).Int64("failures", s.failed.Add(1)).Msg("a TLS handshake has failed")
	}
	return err
}

// FailedHandshakes returns the number of TLS handshakes that have failed.
func (s *Sockets) FailedHandshakes() int64 { return s.lobby.security.failed.Load() }
