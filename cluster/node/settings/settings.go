// Package settings keeps the settings that clients have changed for all nodes. It does not interpret them.
//
// Such an override is an entry of a registry. So it needs a majority, survives restarts, and reaches nodes that return
// or join. It takes the place of each node's configured value. The configuration stays in charge nevertheless: a node
// that starts with another value than before ends the override at all nodes.
//
// Any number of goroutines may use a Store.
package settings

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"kvstore/cluster/node/registry"
)

// Protocol is the first protocol whose nodes share settings.
const Protocol = 13

// mark precedes the value of an override, because the registry takes an empty value for a deletion.
const mark = "="

// Store is one node's copy of the overrides.
type Store struct {
	*registry.Registry
	configured map[string]string
}

// file is what a node saves, as JSON.
type file struct {
	Configured map[string]string `json:"configured"`
	Entries    []byte            `json:"entries"`
}

// Open returns the store of a node with some configured values. o and saved are those of registry.Open.
func Open(o registry.Options, saved []byte, configured map[string]string) (*Store, error) {
	var last file
	if len(saved) > 0 {
		if err := json.Unmarshal(saved, &last); err != nil {
			return nil, fmt.Errorf("read the %s: %w", o.What, err)
		}
	}
	save := o.Save
	o.Save = func(entries []byte) error {
		b, err := json.Marshal(file{configured, entries})
		if err != nil {
			return err
		}
		return save(b)
	}
	r, err := registry.Open(o, last.Entries)
	if err != nil {
		return nil, err
	}
	s := &Store{r, configured}
	for name, override := range s.Overrides() {
		// A configuration that only adopts the override keeps it, because other nodes may still have the old value.
		if was, known := last.Configured[name]; known && configured[name] != was && configured[name] != override {
			o.Logger.Info().Str("setting", name).Msg("the configuration has changed, so the value of CONFIG SET ends at all nodes")
			r.Assert(name, "")
		}
	}
	if r.InUse() && !maps.Equal(last.Configured, configured) {
		r.SaveAgain()
	}
	return s, nil
}

// Overrides returns the overrides by name.
func (s *Store) Overrides() map[string]string {
	values := s.Values()
	for name, value := range values {
		values[name] = strings.TrimPrefix(value, mark)
	}
	return values
}

// Override changes settings at all nodes, with the errors of registry.Registry.Change.
func (s *Store) Override(ctx context.Context, values map[string]string) error {
	marked := map[string]string{}
	for name, value := range values {
		marked[name] = mark + value
	}
	return s.Change(ctx, func(func(string) string) (map[string]string, error) { return marked, nil })
}

// Follow calls apply with the names and values that are overridden, and then with those that change. When an override
// ends, the value is the configured one.
func (s *Store) Follow(apply func(changes [][2]string)) {
	s.Watch(func(updates []registry.Update) {
		var changes [][2]string
		for _, u := range updates {
			value, known := s.configured[u.Name] // a later release may share more
			if override, is := strings.CutPrefix(u.Value, mark); is {
				value = override
			}
			if known {
				changes = append(changes, [2]string{u.Name, value})
			}
		}
		apply(changes)
	})
}
