package gossip

import (
	"errors"
	"fmt"
	"slices"
)

// SetSecrets changes the encryption keys of gossip. The first one encrypts, and all of them
// decrypt. Each is shortened like Options.Secret. Encryption cannot be turned on or off, because
// nodes with and without it cannot communicate.
func (m *Members) SetSecrets(secrets [][]byte) error {
	var keys [][]byte
	for _, secret := range secrets {
		key, err := gossipKey(secret)
		if err != nil {
			return err
		}
		keys = append(keys, key)
	}
	encrypted := len(m.keys()) > 0
	if slices.ContainsFunc(keys, func(key []byte) bool { return (len(key) > 0) != encrypted }) {
		return errors.New("the encryption of gossip cannot be turned on or off")
	}
	if !encrypted {
		return nil
	}
	m.keysMu.Lock()
	defer m.keysMu.Unlock()
	return m.install(keys)
}

// install replaces the keys of the keyring. The caller holds keysMu.
func (m *Members) install(keys [][]byte) error {
	if err := errors.Join(m.keyring.AddKey(keys[0]), m.keyring.UseKey(keys[0])); err != nil {
		return fmt.Errorf("change the key of gossip: %w", err)
	}
	// Readers use the keyring's slice without a lock. Removing from the end moves no element.
	for _, stale := range slices.Backward(m.keyring.GetKeys()[1:]) {
		if err := m.keyring.RemoveKey(stale); err != nil {
			return fmt.Errorf("remove a key of gossip: %w", err)
		}
	}
	for _, key := range keys[1:] {
		if err := m.keyring.AddKey(key); err != nil {
			return fmt.Errorf("add a key of gossip: %w", err)
		}
	}
	return nil
}

// keys returns the keys that decrypt gossip, or none without encryption.
func (m *Members) keys() [][]byte { return m.keyring.GetKeys() }
