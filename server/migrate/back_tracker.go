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
	t := &tracker{Conn: c, deadlines: deadlinesOf(c), dump: "DUMP", pongs: make(chan struct{}, 1), deaf: make(chan struct{})}
	if err := t.track(ctx, a); err != nil {
		t.close()
		return nil, fmt.Errorf("track the keys of %s: %w", a, err)
	}
	t.running.Go(func() { t.listen(to) })
	t.running.Go(t.ping)
	return t, nil
}

func (t *tracker) track(ctx context.Context, a client.Address) (err error) {
	if t.listener, err = client.Dial(ctx, a); err != nil {
		return err
	}
	here, hereErr := t.Info("server")
	there, thereErr := t.listener.Info("server")
	id, err := t.listener.Do("CLIENT", "ID")
	switch err := cmp.Or(hereErr, thereErr, err); {
	case err != nil:
		return err
	case here["run_id"] != there["run_id"]:
		return fmt.Errorf("two connections have reached different servers: %w", errNotNow)
	}
	limit, _ := t.Do("CONFIG", "GET", "proto-max-bulk-len") // a user may lack the right
	t.maxValue, _ = strconv.Atoi(string(limit.Item(1).Text))
	t.valkey = here["valkey_version"] != ""
	if t.databases, err = countDatabases(t.Conn); err != nil {
		return err
	}
	if _, err := t.listener.Do("SUBSCRIBE", "__redis__:invalidate"); err != nil {
		return err
	}
	_, err = t.Do("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP", "REDIRECT", strconv.FormatInt(id.Int, 10))
	return err
}

func (t *tracker) use(db int) error {
	_, err := t.Do("SELECT", strconv.Itoa(db))
	return err
}

// listen does nothing but collect names, because servers close slow readers.
func (t *tracker) listen(to *notices) {
	defer close(t.deaf)
	for {
		switch r, err := t.listener.Reply(); {
		case err != nil || r.Kind != '*':
			return
		case string(r.Item(0).Text) == "message" && r.Item(2).Kind == '*':
			for _, name := range r.Item(2).Items {
				to.add(string(name.Text))
			}
		case string(r.Item(0).Text) == "message":
			to.reset()
		case len(r.Item(1).Text) > 0:
			t.pongs <- struct{}{}
		}
	}
}

func (t *tracker) ping() {
	for {
		select {
		case <-time.After(keepAlive):
			_ = t.listener.Send("PING") // listen fails too
		case <-t.deaf:
			return
		}
	}
}

var errDeaf = errors.New("the connection for notices of changed keys is lost")

// hears returns an error if notices may have been missed.
func (t *tracker) hears() error {
	select {
	case <-t.deaf:
		return errDeaf
	default:
		return nil
	}
}

// awaitNotices waits for the notices that the server has now. They precede the reply to a later command.
func (t *tracker) awaitNotices() error {
	_ = t.listener.Send("PING", "notices") // listen fails too
	select {
	case <-t.pongs:
		return nil
	case <-t.deaf:
		return errDeaf
	}
}

// close ends both connections. t may be nil.
func (t *tracker) close() {
	if t != nil {
		t.Close()
		t.listener.Close()
		t.running.Wait()
	}
}

// libraries returns the libraries of the server by name.
func (t *tracker) libraries() (map[string]library, error) {
	r, err := t.Do("FUNCTION", "LIST", "WITHCODE")
	if isUnknown(err) { // Redis 6
		return nil, nil
	}
	return librariesOf(r), err
}
