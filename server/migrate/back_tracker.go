package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvstore/resp/client"
)

const (
	// mostNoticedBytes bounds the names that wait, as mostDoubts bounds their number.
	mostNoticedBytes = 256 << 20
	// keepAlive is the interval of the pings that keep a silent listener from its timeout.
	keepAlive = 10 * time.Second
)

// notices is the names of the keys that may differ, in any database. Any goroutine may use it.
type notices struct {
	mu    sync.Mutex
	names map[string]struct{}
	bytes int
	since time.Time // when the oldest name has come
	all   bool      // any key may differ
}

func (n *notices) add(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.names[name]; known {
		return
	}
	if len(n.names) >= mostDoubts || n.bytes > mostNoticedBytes {
		n.names, n.bytes, n.all = nil, 0, true
	}
	if n.names == nil {
		n.names, n.since = map[string]struct{}{}, time.Now()
	}
	n.names[name], n.bytes = struct{}{}, n.bytes+len(name)
}

// reset notes that any key may differ.
func (n *notices) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = true
}

// take removes all notices. The caller must read the keys afterwards.
func (n *notices) take() (names []string, since time.Time, all bool) {
	n.mu.Lock()
	taken, since, all := n.names, n.since, n.all
	n.names, n.bytes, n.all = nil, 0, false
	n.mu.Unlock()
	return slices.Collect(maps.Keys(taken)), since, all
}

func (n *notices) size() (names, bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.names), n.bytes
}

// tracker is a connection to a node of kvstore or to a master of Redis. A second connection listens for the keys that
// anyone else changes there.
type tracker struct {
	*client.Conn
	deadlines deadlineReader
	dump      string // the command that returns a value
	valkey    bool
	databases int // that it can select
	maxValue  int // 0 if it is unknown
	shard     *shard

	listener *client.Conn
	pongs    chan struct{} // the answers to awaitNotices
	deaf     chan struct{} // closed when the listener has failed
	running  sync.WaitGroup
}

// openTracker turns a connection to an address into a tracker. After an error it closes the connection.
func openTracker(ctx context.Context, c *client.Conn, a client.Address, to *notices) (*tracker, error) {
	l := &tracker{Conn: c, deadlines: deadlinesOf(c), dump: "DUMP", pongs: make(chan struct{}, 1), deaf: make(chan struct{})}
	if err := l.track(ctx, a); err != nil {
		l.close()
		return nil, fmt.Errorf("track the keys of %s: %w", a, err)
	}
	l.running.Go(func() { l.listen(to) })
	l.running.Go(l.ping)
	return l, nil
}

func (l *tracker) track(ctx context.Context, a client.Address) (err error) {
	if l.listener, err = client.Dial(ctx, a); err != nil {
		return err
	}
	here, hereErr := l.Info("server")
	there, thereErr := l.listener.Info("server")
	id, err := l.listener.Do("CLIENT", "ID")
	switch err := cmp.Or(hereErr, thereErr, err); {
	case err != nil:
		return err
	case here["run_id"] != there["run_id"]:
		return fmt.Errorf("two connections have reached different servers: %w", errNotNow)
	}
	limit, _ := l.Do("CONFIG", "GET", "proto-max-bulk-len") // a user may lack the right
	l.maxValue, _ = strconv.Atoi(string(limit.Item(1).Text))
	for l.valkey = here["valkey_version"] != ""; l.databases < databases && l.use(l.databases) == nil; {
		l.databases++
	}
	if _, err := l.listener.Do("SUBSCRIBE", "__redis__:invalidate"); err != nil {
		return err
	}
	_, err = l.Do("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP", "REDIRECT", strconv.FormatInt(id.Int, 10))
	return err
}

func (l *tracker) use(db int) error {
	_, err := l.Do("SELECT", strconv.Itoa(db))
	return err
}

// listen does nothing but collect names, because servers close slow readers.
func (l *tracker) listen(to *notices) {
	defer close(l.deaf)
	for {
		switch r, err := l.listener.Reply(); {
		case err != nil || r.Kind != '*':
			return
		case string(r.Item(0).Text) == "message" && r.Item(2).Kind == '*':
			for _, name := range r.Item(2).Items {
				to.add(string(name.Text))
			}
		case string(r.Item(0).Text) == "message":
			to.reset()
		case len(r.Item(1).Text) > 0:
			l.pongs <- struct{}{}
		}
	}
}

func (l *tracker) ping() {
	for {
		select {
		case <-time.After(keepAlive):
			_ = l.listener.Send("PING") // listen fails too
		case <-l.deaf:
			return
		}
	}
}

var errDeaf = errors.New("the connection for notices of changed keys is lost")

// hears returns an error if notices may have been missed.
func (l *tracker) hears() error {
	select {
	case <-l.deaf:
		return errDeaf
	default:
		return nil
	}
}

// awaitNotices waits for the notices that the server has now. They precede the reply to a later command.
func (l *tracker) awaitNotices() error {
	_ = l.listener.Send("PING", "notices") // listen fails too
	select {
	case <-l.pongs:
		return nil
	case <-l.deaf:
		return errDeaf
	}
}

// close ends both connections. l may be nil.
func (l *tracker) close() {
	if l != nil {
		l.Close()
		l.listener.Close()
		l.running.Wait()
	}
}

// libraries returns the libraries of the server by name.
func (l *tracker) libraries() (map[string]library, error) {
	r, err := l.Do("FUNCTION", "LIST", "WITHCODE")
	if isUnknown(err) { // Redis 6
		return nil, nil
	}
	return librariesOf(r), err
}
