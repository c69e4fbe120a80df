package config

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Live is the configuration of a running node. CONFIG GET reads it, and CONFIG SET changes it.
type Live struct {
	// setMu serialises calls of Set, so that subscribers see changes in order. It is held while
	// subscribers run, so they must not call Set or Subscribe.
	setMu       sync.Mutex
	subscribers []subscriber // guarded by setMu
	preparers   []preparer   // guarded by setMu

	mu     sync.Mutex
	config Config // guarded by mu; only copies leave Live
}

type subscriber struct {
	key    string
	notify func(*Config)
}

// NewLive returns a Live that starts with a copy of c.
func NewLive(c *Config) *Live { return &Live{config: *c.clone()} }

func (c *Config) clone() *Config {
	d := *c
	d.origins = make(map[string]string, len(c.origins))
	maps.Copy(d.origins, c.origins)
	return &d
}

// Config returns a copy of the current configuration.
func (l *Live) Config() *Config {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.config.clone()
}

// Subscribe calls notify immediately and after each change of key. Calls do not overlap, and notify
// may keep its argument.
func (l *Live) Subscribe(key string, notify func(*Config)) {
	if _, ok := lookup(key); !ok {
		panic("config: no field " + key)
	}
	l.setMu.Lock()
	defer l.setMu.Unlock()
	l.subscribers = append(l.subscribers, subscriber{key, notify})
	notify(l.Config())
}

// Scope returns a function that ends all later calls of Subscribe and Prepare. A node that starts again in its process
// would otherwise keep its predecessor in memory, and go on configuring it.
func (l *Live) Scope() (end func()) {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	subscribers, preparers := len(l.subscribers), len(l.preparers)
	return func() {
		l.setMu.Lock()
		defer l.setMu.Unlock()
		l.subscribers = slices.Delete(l.subscribers, subscribers, len(l.subscribers))
		l.preparers = slices.Delete(l.preparers, preparers, len(l.preparers))
	}
}

// Get returns all keys that match a glob pattern, with their values, in the order of Fields. It
// masks secrets that are not Readable.
func (l *Live) Get(pattern string) [][2]string {
	c := l.Config()
	pattern = strings.ToLower(pattern)
	var pairs [][2]string
	for _, f := range Fields() {
		if ok, _ := path.Match(pattern, f.Key); !ok {
			continue
		}
		v := f.at(c).String()
		if !f.Readable {
			v = f.mask(v)
		}
		pairs = append(pairs, [2]string{f.Key, v})
	}
	return pairs
}

// Set changes settings of the running node: all of them, or none after an error. It notifies the
// subscribers before it returns. A change is a pair of key and value. After an error, at is the
// index of the rejected change.
func (l *Live) Set(changes [][2]string) (at int, err error) {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	next, uses, at, err := l.plan(changes)
	if err != nil {
		return at, err
	}
	l.replace(next, uses, keysOf(changes))
	return 0, nil
}

// replace puts a configuration and its resources in force, and notifies the subscribers of some keys. The caller holds setMu.
func (l *Live) replace(next *Config, uses []func(), keys []string) {
	l.mu.Lock()
	l.config = *next
	l.mu.Unlock()
	for _, use := range uses {
		use()
	}
	for _, s := range l.subscribers {
		if slices.Contains(keys, s.key) {
			s.notify(next.clone())
		}
	}
}

func keysOf(changes [][2]string) []string {
	keys := make([]string, len(changes))
	for i, change := range changes {
		keys[i] = strings.ToLower(change[0])
	}
	return keys
}

// Try returns the configuration or the error that Set would give. It changes nothing.
func (l *Live) Try(changes [][2]string) (next *Config, at int, err error) {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	next, _, at, err = l.plan(changes)
	return next, at, err
}

// plan checks changes, and loads the resources that they name. The caller holds setMu.
func (l *Live) plan(changes [][2]string) (next *Config, uses []func(), at int, err error) {
	keys := keysOf(changes)
	for i, change := range changes {
		f, ok := lookup(keys[i])
		if !ok {
			return nil, nil, i, unknownKey(keys[i], "CONFIG SET")
		}
		if !f.Runtime {
			return nil, nil, i, &Error{Key: keys[i], Value: f.mask(strconv.Quote(change[1])), Origin: "CONFIG SET",
				Problem: ErrNeedsRestart.Error()}
		}
	}
	next = l.Config()
	for i, change := range changes {
		if err := next.apply(Setting{Key: keys[i], Value: change[1], Origin: "CONFIG SET"}); err != nil {
			return nil, nil, i, err
		}
	}
	if err := next.resolvePasswords(keys); err != nil {
		return nil, nil, slices.Index(keys, err.Key), err
	}
	conflicts := slices.DeleteFunc(next.conflicts(), func(e *Error) bool { return !slices.Contains(keys, e.Key) })
	if mistakes := slices.Concat(next.validate(), conflicts); len(mistakes) > 0 {
		return nil, nil, max(0, slices.Index(keys, mistakes[0].Key)), mistakes[0]
	}
	uses, at, err = l.prepare(next, keys)
	return next, uses, at, err
}

// Describe returns a line for each key with its value and origin. It masks secrets.
func (c *Config) Describe() []string {
	var lines []string
	for _, f := range Fields() {
		lines = append(lines, fmt.Sprintf("%s = %s  # %s", f.Key, f.mask(f.at(c).toml()), c.Origin(f.Key)))
	}
	return lines
}
