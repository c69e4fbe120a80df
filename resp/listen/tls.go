package listen

import (
	"crypto/tls"
	"net"
	"os"
	"sync"
)

// TLS is a connection that can leave its socket to an event loop after the handshake. It then
// encrypts and decrypts in memory, and never blocks.
type TLS struct {
	*tls.Conn
	below records
}

// NewTLS returns one side of a connection: side is tls.Server or tls.Client.
func NewTLS(side func(net.Conn, *tls.Config) *tls.Conn, socket net.Conn, c *tls.Config) *TLS {
	t := &TLS{below: records{Conn: socket}}
	t.Conn = side(&t.below, c)
	return t
}

// SetSocket replaces a wrapper that NewTLS has got by its socket. No other goroutine may use t meanwhile.
func (t *TLS) SetSocket(socket net.Conn) { t.below.Conn = socket }

// Detach returns the socket. From then on the caller writes to it what Encrypt returns. It reads
// either by Read or by Decrypt.
func (t *TLS) Detach() net.Conn {
	t.below.mu.Lock()
	defer t.below.mu.Unlock()
	t.below.detached = true
	return t.below.Conn
}

// Encrypt appends the records for plain to dst.
func (t *TLS) Encrypt(dst, plain []byte) ([]byte, error) {
	t.below.swap(dst, true)
	_, err := t.Write(plain)
	return t.below.swap(nil, false), err
}

// Goodbye returns the last record, which tells the other side that nothing was cut off.
func (t *TLS) Goodbye() []byte {
	t.below.swap(nil, true)
	_ = t.CloseWrite() // a failed connection has written an alert instead
	return t.below.swap(nil, false)
}

// Decrypt appends the contents of all complete records to dst, and keeps the rest of in. The error
// is io.EOF if the other side has closed its half.
func (t *TLS) Decrypt(dst, in []byte) ([]byte, error) {
	t.below.in, t.below.fed = in, true
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		n, err := t.Read(dst[len(dst):cap(dst)])
		if dst = dst[:len(dst)+n]; err == errNoInput {
			return dst, nil
		} else if err != nil {
			return dst, err
		}
	}
}

// errNoInput is an error after which package tls can read on.
var errNoInput = os.ErrDeadlineExceeded

// maxUnasked bounds the records that package tls writes while it reads, and that wait for the next Encrypt.
const maxUnasked = 4 << 10

// records is the connection below TLS: first the socket, then memory.
type records struct {
	net.Conn
	fed bool   // Decrypt brings the input
	in  []byte // what is left of it

	mu       sync.Mutex
	detached bool   // guarded by mu: the output goes to out
	asked    bool   // guarded by mu: a caller is about to take it
	out      []byte // guarded by mu
}

func (r *records) Read(b []byte) (int, error) {
	switch {
	case !r.fed:
		return r.Conn.Read(b)
	case len(r.in) == 0:
		return 0, errNoInput
	}
	n := copy(b, r.in)
	r.in = r.in[n:]
	return n, nil
}

func (r *records) Write(b []byte) (int, error) {
	if r.mu.Lock(); !r.detached {
		r.mu.Unlock()
		return r.Conn.Write(b)
	}
	defer r.mu.Unlock()
	if !r.asked && len(r.out) > maxUnasked {
		return 0, net.ErrClosed
	}
	r.out = append(r.out, b...)
	return len(b), nil
}

// swap replaces the output. At the beginning of Encrypt it keeps the records that wait.
func (r *records) swap(dst []byte, begins bool) (old []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, r.out, r.asked = r.out, dst, begins; begins {
		r.out = append(dst, old...)
	}
	return old
}
