// Package settings keeps the settings that hold for all nodes. It does not interpret them.
//
// Such a value is an entry of a registry. So it needs a majority, survives restarts, and reaches nodes that return
// or join. It takes the place of each node's configured value, and is an override until all have configured it.
//
// A Store also has what package server/configured needs to tell new configurations from old ones; see memory.go
// and poll.go.
//
// Any number of goroutines may use a Store.
package settings

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"

	"kvstore/cluster/node/registry"
)

// A mark precedes each value, because the registry takes an empty value for a deletion.
const (
	overrideMark = "="
	agreedMark   = "~" // all members have configured the value
)

// Store is one node's copy of the settings.
type Store struct {
	*registry.Registry
	configured map[string]string
	memory     atomic.Pointer[Memory]
	published  atomic.Pointer[map[string]string]
}

// file is what a node saves, as JSON.
type file struct {
	Memory
	Entries []byte `json:"entries"`
}

// Open returns the store of a node with some configured values. o and saved are those of registry.Open.
func Open(o registry.Options, saved []byte, configured map[string]string) (_ *Store, err error) {
	var last file
	if len(saved) > 0 {
		if err := json.Unmarshal(saved, &last); err != nil {
			return nil, fmt.Errorf("read the %s: %w", o.What, err)
		}
	}
	s, save := &Store{configured: configured}, o.Save
	s.memory.Store(&last.Memory)
	o.Save = func(entries []byte) error {
		b, err := json.Marshal(file{*s.memory.Load(), entries})
		if err != nil {
			return err
		}
		return save(b)
	}
	if s.Registry, err = registry.Open(o, last.Entries); err != nil {
		return nil, err
	}
	return s, nil
}

func unmarked(entry string) (value string, ok bool) {
	if value, ok = strings.CutPrefix(entry, overrideMark); ok {
		return value, true
	}
	return strings.CutPrefix(entry, agreedMark)
}

// Value returns the value of a setting for all nodes, if it has one.
func (s *Store) Value(name string) (value string, ok bool) { return unmarked(s.Get(name)) }

// IsOverride reports whether a setting has a value that some member may not have configured.
func (s *Store) IsOverride(name string) bool { return strings.HasPrefix(s.Get(name), overrideMark) }

// Overrides returns the overrides by name.
func (s *Store) Overrides() map[string]string {
	overrides := map[string]string{}
	for name, entry := range s.Values() {
		if value, is := strings.CutPrefix(entry, overrideMark); is {
			overrides[name] = value
		}
	}
	return overrides
}

// Override changes settings at all nodes, with the errors of registry.Registry.Change.
func (s *Store) Override(ctx context.Context, values map[string]string) error {
	marked := map[string]string{}
	for name, value := range values {
		marked[name] = overrideMark + value
	}
	return s.Change(ctx, func(func(string) string) (map[string]string, error) { return marked, nil })
}

// Agree ends an override that still has this value, and keeps the value for all nodes.
func (s *Store) Agree(ctx context.Context, name, value string) error {
	return s.endOverride(ctx, name, value, agreedMark+value)
}

// Drop ends an override that still has this value. Each node then has its configured one.
func (s *Store) Drop(ctx context.Context, name, value string) error {
	return s.endOverride(ctx, name, value, "")
}

func (s *Store) endOverride(ctx context.Context, name, value, next string) error {
	return s.Change(ctx, func(current func(string) string) (map[string]string, error) {
		if current(name) != overrideMark+value {
			return nil, nil
		}
		return map[string]string{name: next}, nil
	})
}

// Follow calls apply with the names and values that are stored, and then with those that change. After Drop the
// value is the configured one.
func (s *Store) Follow(apply func(changes [][2]string)) {
	s.Watch(func(updates []registry.Update) {
		var changes [][2]string
		for _, u := range updates {
			value, known := s.configured[u.Name] // a later release may share more
			if stored, is := unmarked(u.Value); is {
				value = stored
			}
			if known {
				changes = append(changes, [2]string{u.Name, value})
			}
		}
		apply(changes)
	})
}
