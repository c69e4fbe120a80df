package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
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
	of *shard // nil for all names; it does not change

	mu    sync.Mutex
	names map[string]struct{}
	bytes int
	since time.Time // when the oldest name has come
	all   bool      // any key may differ
}

func (n *notices) add(name string) {
	if n.of != nil && !n.of.has([]byte(name)) {
		return
	}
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

func (n *notices) isEmpty() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.names) == 0 && !n.all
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
	dump      string // the command that returns a value, or "" if none can be trusted
	// items, unless nil, reads streams, and lets the tracker read keys by their types.
	items   itemReader
	longest int // of the elements that the other side takes, or 0

	isNode   bool // of kvstore
	valkey   bool
	isRedis6 bool
	dbs      databases
	maxValue int // 0 if it is unknown
	shard    *shard
	run      string // the ID of the server's process, or "" if it shows none
	process  string // that ID, or else the address
	// untracked is the reply with which the server has refused tracking, or errUnasked. There is no listener then.
	untracked  error
	calls      counts // at the last survey of an origin
	hidesCalls bool   // the server shows no statistics of commands

	listener *client.Conn
	pongs    chan struct{} // the answers to awaitNotices
	deaf     chan struct{} // closed when the listener has failed
	running  sync.WaitGroup
}

var errUnasked = errors.New("no notices were asked for")

// openTracker turns a connection to an address into a tracker. After an error it closes the connection. A server
// may refuse tracking; see untracked. With nil for to, it is not asked.
func openTracker(ctx context.Context, c *client.Conn, a client.Address, of *shard, s Selection, to *notices) (*tracker, error) {
	t := &tracker{Conn: c, shard: of, deadlines: deadlinesOf(c), dump: "DUMP", pongs: make(chan struct{}, 1), deaf: make(chan struct{})}
	err := t.describe(a, s)
	if err == nil && to == nil {
		t.untracked = errUnasked
		return t, nil
	}
	if err == nil {
		if err = t.track(ctx, a); isDenial(err) {
			t.listener.Close()
			t.untracked = err
			return t, nil
		}
	}
	if err != nil {
		t.close()
		return nil, fmt.Errorf("track the keys of %s: %w", a, err)
	}
	t.running.Go(func() { t.listen(to) })
	t.running.Go(t.ping)
	return t, nil
}

// isDenial reports whether a server lacks a command, or does not let this user run it.
func isDenial(err error) bool {
	reply, _ := errors.AsType[client.Error](err)
	return reply.Code() == "ERR" || reply.Code() == "NOPERM"
}

// describe learns what kind of server it is.
func (t *tracker) describe(a client.Address, s Selection) error {
	info, err := t.Info("server")
	if err != nil {
		return err
	}
	limit, _ := t.Do("CONFIG", "GET", "proto-max-bulk-len") // a user may lack the right
	t.maxValue, _ = strconv.Atoi(string(limit.Item(1).Text))
	t.run, t.process, t.valkey = info["run_id"], cmp.Or(info["run_id"], a.Host), info["valkey_version"] != ""
	t.isRedis6 = strings.HasPrefix(info["redis_version"], "6.")
	if t.isNode = info["kvstore_version"] != ""; !dumpsExactly(info) {
		t.dump, t.items = "", listedItems
	}
	t.dbs, err = openDatabases(t.Conn, s)
	return err
}

func (t *tracker) track(ctx context.Context, a client.Address) (err error) {
	if t.listener, err = dialServer(ctx, a, "run_id", t.run); err == errOtherServer {
		return fmt.Errorf("two connections have reached different servers: %w", errNotNow)
	} else if err != nil {
		return err
	}
	id, err := t.listener.Do("CLIENT", "ID")
	if err != nil {
		return err
	}
	if _, err := t.listener.Do("SUBSCRIBE", "__redis__:invalidate"); err != nil {
		return err
	}
	_, err = t.Do("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP", "REDIRECT", strconv.FormatInt(id.Int, 10))
	return err
}

func (t *tracker) use(db int) error {
	_, err := t.Do("SELECT", strconv.Itoa(t.dbs.own(db)))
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
	if t.untracked != nil {
		return nil
	}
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
