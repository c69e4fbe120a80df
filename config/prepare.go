package config

import "slices"

// Prepare loads and validates the resources that settings name, such as certificate files. If it
// returns an error, the configuration is rejected. Otherwise use is called when the configuration
// takes effect. use cannot fail.
type Prepare func(c *Config) (use func(), err error)

type preparer struct {
	keys    []string
	prepare Prepare
}

// Prepare calls prepare immediately, before each change of one of the keys, and in Reload. If the
// first call fails, Prepare returns its error and does not register prepare.
func (l *Live) Prepare(keys []string, prepare Prepare) error {
	for _, key := range keys {
		if _, ok := lookup(key); !ok {
			panic("config: no field " + key)
		}
	}
	l.setMu.Lock()
	defer l.setMu.Unlock()
	use, err := prepare(l.Config())
	if err != nil {
		return err
	}
	use()
	l.preparers = append(l.preparers, preparer{keys, prepare})
	return nil
}

// Reload loads all resources again. After an error the old resource remains in use. Reload returns
// all errors.
func (l *Live) Reload() (errs []error) {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	for _, p := range l.preparers {
		if use, err := p.prepare(l.Config()); err != nil {
			errs = append(errs, err)
		} else {
			use()
		}
	}
	return errs
}

// ReloadFor is Reload for the resources of one key.
func (l *Live) ReloadFor(key string) error {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	uses, _, err := l.prepare(l.Config(), []string{key})
	for _, use := range uses {
		use()
	}
	return err
}

// prepare calls the preparers of the changed keys. After an error, at is the index of a key that it
// concerns. The caller holds setMu.
func (l *Live) prepare(next *Config, keys []string) (uses []func(), at int, err error) {
	for _, p := range l.preparers {
		at := slices.IndexFunc(keys, func(key string) bool { return slices.Contains(p.keys, key) })
		if at < 0 {
			continue
		}
		use, err := p.prepare(next.clone())
		if err != nil {
			return nil, at, err
		}
		uses = append(uses, use)
	}
	return uses, 0, nil
}
