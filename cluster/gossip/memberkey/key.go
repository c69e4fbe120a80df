package memberkey

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"sync"

	"github.com/rs/zerolog"
)

// Size is the length of a key in bytes.
const Size = 32

// Options configure a Key. All fields are required.
type Options struct {
	// Logins returns the hashes of the passwords that let a node in. anybody says that none is needed.
	Logins func() (hashes []string, anybody bool)
	// Ring returns the id of this node's cluster and the number of its members; zeros while it has none.
	Ring func() (cluster uint64, members int)
	// Save stores the argument of the next Open durably.
	Save   func(key []byte) error
	Logger zerolog.Logger
}

// rank says how certain a key is that of the cluster. A node takes a key of a higher rank.
type rank uint8

const (
	none     rank = iota
	proposed      // by a node without a cluster
	received      // from a member
	member        // the key of a member
)

// state is what a node tells another one.
type state struct {
	rank    rank
	inForce bool
	cluster uint64
	key     [Size]byte
}

// Key is one node's key.
type Key struct {
	o Options

	mu      sync.Mutex // guards the fields below
	state   state
	met     bool // an exchange has succeeded
	keyless bool // a seed is in a cluster without a key
}

// Open returns the key that Options.Save has stored last. saved is empty at first.
func Open(o Options, saved []byte) *Key {
	k := &Key{o: o}
	if len(saved) == Size {
		k.state = state{rank: received, key: [Size]byte(saved)}
	}
	return k
}

func draw() (key [Size]byte) {
	_, _ = rand.Read(key[:]) // never fails, according to its documentation
	return key
}

// needsLogin reports whether a node needs a password.
func (k *Key) needsLogin() bool {
	_, anybody := k.o.Logins()
	return !anybody
}

// update follows the ring and the passwords. Each use of the key begins with it, so no change of a
// password can be missed. The caller holds mu.
func (k *Key) update() {
	s := &k.state
	cluster, members := k.o.Ring()
	switch {
	case s.rank == none && members == 1:
		*s = state{rank: member, key: draw()}
		k.save()
	case s.rank == none && members == 0 && k.needsLogin():
		*s = state{rank: proposed, key: draw()}
	case s.rank == proposed && members > 0 && !s.inForce:
		*s = state{}
	case s.rank != none && members > 0:
		s.rank = member
	}
	s.cluster = cluster
	s.inForce = s.inForce || s.rank > proposed && k.needsLogin()
}

// save stores the key of a member. The key works even so: a full disk must not let strangers in.
func (k *Key) save() {
	if err := k.o.Save(k.state.key[:]); err != nil {
		k.o.Logger.Error().Err(err).Msg("cannot save the key of the members")
	}
}

// Secrets returns what takes the place of the cluster's secrets. The first one is empty unless the
// key is in force. The node then also accepts members that have put the key in force already.
func (k *Key) Secrets() [][]byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.update()
	switch s := k.state; {
	case s.inForce:
		return [][]byte{s.key[:]}
	case s.rank > proposed:
		return [][]byte{nil, s.key[:]}
	}
	return [][]byte{nil}
}

// Closed reports whether the node must admit no other, because it has a password and no key in force.
func (k *Key) Closed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.update()
	return k.state.rank == proposed && !k.state.inForce && !k.keyless
}

// Seeks reports whether the node has a password and no cluster. It then asks each seed for the key.
func (k *Key) Seeks() bool {
	_, members := k.o.Ring()
	return members == 0 && k.needsLogin()
}

// Keyless notes that a seed has admitted this node without a key.
func (k *Key) Keyless() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keyless = true
}

// Agree puts the best key so far in force, after an exchange with every seed. Any earlier, a seed
// might turn out to have a cluster without a key, and encryption cannot be turned off again.
func (k *Key) Agree() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state.inForce = k.state.inForce || k.state.rank == proposed && k.met && !k.keyless
}

// Found draws the key of a cluster that this node founds, unless the founders have agreed on one.
func (k *Key) Found() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.state.inForce && !k.keyless {
		k.state = state{rank: received, key: draw()}
	}
}

// Enter saves the key before the node saves its first ring.
func (k *Key) Enter() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state.rank <= proposed && !k.state.inForce {
		k.state = state{}
		return nil
	}
	k.state.rank = member
	if err := k.o.Save(k.state.key[:]); err != nil {
		return fmt.Errorf("save the key of the members: %w", err)
	}
	return nil
}

// Missing reports whether a member requires a login of clients, but has no key to keep nodes out.
func (k *Key) Missing() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.update()
	return k.state.rank == none && k.needsLogin()
}

// merge takes what is better in the state of a node that has proved itself. The caller holds mu.
func (k *Key) merge(other state) {
	k.update()
	s := &k.state
	switch {
	case s.cluster != 0 && s.rank == none && other.cluster == s.cluster && other.rank == member:
		s.rank, s.key = member, other.key
		k.save()
	case s.cluster != 0 || s.rank == member:
	case other.rank > s.rank, other.rank == s.rank && bytes.Compare(other.key[:], s.key[:]) < 0:
		s.rank, s.key = min(other.rank, received), other.key
	}
	k.met = true
	if s.rank > proposed && other.key == s.key && other.inForce {
		s.inForce = true
	}
	k.update()
}
