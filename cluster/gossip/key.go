package gossip

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"kvstore/cluster/gossip/memberkey"
)

// keyLabel precedes the cluster's name in the label of a stream that carries an exchange of package
// memberkey. No name contains it, so earlier releases refuse such a stream.
const keyLabel = "\x00"

// followKey encrypts gossip with the key of the members if that is in force. It reports whether the
// node must admit no other; see memberkey.Key.Closed.
func (m *Members) followKey() (closed bool) {
	if m.o.Key == nil {
		return false
	}
	m.keysMu.Lock()
	defer m.keysMu.Unlock()
	closed = m.o.Key.Closed() // first, because the key may come into force meanwhile
	key := m.o.Key.Secrets()[0]
	if key == nil || bytes.Equal(key, m.keyring.GetPrimaryKey()) {
		return closed
	}
	if err := m.install([][]byte{key}); err != nil {
		m.log.Error().Err(err).Msg("cannot encrypt gossip with the key of the members")
		return true
	}
	select {
	case m.keyInForce <- struct{}{}:
	default:
	}
	return false
}

// announceKey tells the living members when the key comes into force, before they miss this node.
// Any other member learns of it when its gossip is refused.
func (m *Members) announceKey() {
	for {
		select {
		case <-m.stop:
			return
		case <-m.keyInForce:
		}
		var wg sync.WaitGroup
		for _, other := range m.Members() {
			if other.Alive && other.NodeID != m.o.Self.NodeID {
				wg.Go(func() { _ = m.exchangeKey(other.Gossip) })
			}
		}
		wg.Wait()
	}
}

// FetchKey gets the key of the members, if there is one, from the member at a gossip address.
func (m *Members) FetchKey(addr string) error {
	if m.o.Key == nil {
		return nil
	}
	if err := m.exchangeKey(addr); !errors.Is(err, memberkey.ErrNoKey) {
		return err
	}
	return nil
}

// exchangeKey makes an exchange of package memberkey with the node at a gossip address.
func (m *Members) exchangeKey(addr string) error {
	conn, err := m.transport.Transport.DialTimeout(addr, streamTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer m.followKey()
	if err := errors.Join(conn.SetDeadline(time.Now().Add(streamTimeout)), memberlist.AddLabelHeaderToStream(conn, keyLabel+m.o.Label)); err != nil {
		return err
	}
	return m.o.Key.Ask(conn)
}

// answerKey serves the exchange of another node.
func (m *Members) answerKey(conn net.Conn) {
	if errors.Is(m.o.Key.Answer(conn), memberkey.ErrDenied) {
		m.transport.lines.deniedKey(conn.RemoteAddr())
	}
	m.followKey()
}

// ask makes a full exchange with the node at a gossip address. A node that seeks the key of the
// members asks for it first, any other only after a refusal. Errors are of type seedError.
func (m *Members) ask(addr string) error {
	if m.o.Key == nil {
		return m.join(addr)
	}
	m.followKey()
	var refused error
	if !m.o.Key.Seeks() {
		refused = m.join(addr)
		if why := obstacleOf([]error{refused}); why != otherKey && why != otherPassword {
			return refused
		}
	}
	err := m.exchangeKey(addr)
	m.noteExchange(addr, err == nil)
	switch {
	case err == nil && m.followKey():
		return &seedError{waiting, errors.New(addr + " waits for other nodes too")}
	case err == nil:
		if err = m.join(addr); obstacleOf([]error{err}) == otherPassword {
			return &seedError{waiting, errors.New(addr + " waits for other nodes")}
		}
		return err
	case errors.Is(err, memberkey.ErrDenied):
		return &seedError{otherPassword, err}
	case !errors.Is(err, memberkey.ErrNoKey):
		return &seedError{absent, err}
	case refused != nil:
		return refused
	}
	if err = m.join(addr); err == nil {
		m.o.Key.Keyless()
	}
	return err
}

func (m *Members) noteExchange(addr string, succeeded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if delete(m.exchanged, addr); succeeded {
		m.exchanged[addr] = true
	}
}

// Answers reports whether the last exchange of keys with a gossip address succeeded. Gossip may not
// know that node yet.
func (m *Members) Answers(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.exchanged[addr]
}
