package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore/resp/client"
	"kvstore/server/rdb"
	storagekey "kvstore/storage/key"
)

const (
	// patience is how long a request is repeated while the target fails.
	patience = 2 * time.Minute
	// retryPause is the time between two attempts.
	retryPause = 250 * time.Millisecond
	// roomPerValue is how many times a value must fit into the memory that a node has for requests.
	roomPerValue = 8
)

// limits says what a target can hold. The zero value takes all that some kvstore can.
type limits struct {
	maxValue  int  // 0 if it is unknown
	databases int  // likewise
	hasSloppy bool // see databases.hasSloppy
}

// hasDatabase reports whether keys can go into a database.
func (l limits) hasDatabase(db int) bool {
	return db < cmp.Or(l.databases, storagekey.MaxDatabases) || l.hasSloppy && db == sloppyDatabase
}

// refuseDatabase returns the reason for the keys of a database that hasDatabase denies.
func (l limits) refuseDatabase() error {
	if l.databases == 0 || l.databases == storagekey.MaxDatabases {
		return fmt.Errorf("keys in databases above %d", storagekey.MaxDatabases-1)
	}
	return fmt.Errorf("beyond server.databases or the rights of the login: keys in databases above %d", l.databases-1)
}

// refuseKey returns why a key can hold no value at all, or nil.
func (l limits) refuseKey(k key) error {
	return inspection{}.refusal(rdb.Record{DB: uint64(k.db), Key: []byte(k.name)}, l)
}

// target is a cluster of kvstore. Any goroutine may use it.
type target struct {
	address  client.Address
	id       string          // of the cluster
	commands map[string]bool // in the notation of COMMAND LIST
	limits
	dbs    databases
	settle time.Duration // after this time no node begins a command whose outcome is unknown
	// clustered says that the address appears as a Redis Cluster.
	clustered bool
	// info has the fields of INFO, as one node has shown them at the start.
	info map[string]string
	// finishes says that a request goes on when its context ends, so that no key is cut off from its deadline.
	finishes bool

	mu    sync.Mutex
	hosts []string // the given one first, then the members
}

func openTarget(ctx context.Context, a client.Address, s Selection) (*target, error) {
	t := &target{address: a, dbs: databases{Selection: s}, hosts: []string{a.Host}, commands: map[string]bool{}}
	if err := t.learn(ctx); err != nil {
		return nil, fmt.Errorf("kvstore at %s: %w", a, err)
	}
	return t, nil
}

func (t *target) learn(ctx context.Context) error {
	c, err := client.Dial(ctx, t.address)
	if err != nil {
		return err
	}
	defer c.Close()
	r, err := c.Do("INFO", "server", "ring", "quorum", "memory")
	info := r.Fields()
	switch {
	case err != nil && !strings.Contains(err.Error(), "syntax"): // Redis 6 takes one section
		return err
	case info["kvstore_version"] == "":
		return errors.New("this server is not kvstore")
	case info["ring_state"] != "ok":
		return errors.New("the node has not joined its cluster yet")
	case redirects(c, info):
		return errors.New("this address redirects clients; use that of server.listen_single")
	}
	timeout, _ := time.ParseDuration(info["quorum_write_timeout"])
	t.id, t.settle = info["ring_cluster_id"], timeout+500*time.Millisecond
	t.clustered = info["redis_mode"] == "cluster"
	t.noteMembers(info)
	t.info = info
	limit, _ := c.Do("CONFIG", "GET", "proto-max-bulk-len") // a user may lack the right
	t.maxValue, _ = strconv.Atoi(string(limit.Item(1).Text))
	if room, _ := strconv.Atoi(info["memory_room"]); room > 0 {
		t.maxValue = min(cmp.Or(t.maxValue, room), room/roomPerValue)
	}
	if t.dbs, err = openDatabases(c, t.dbs.Selection); err != nil {
		return err
	}
	if t.databases, t.hasSloppy = t.dbs.count, t.dbs.hasSloppy; t.dbs.isOne {
		t.databases = t.dbs.to + 1
	}
	return c.Each(func(name []byte) { t.commands[string(name)] = true }, "COMMAND", "LIST")
}

func (t *target) abilities() abilities {
	return abilities{has: func(name string) bool { return t.commands[name] }, limits: t.limits}
}

// redirects reports whether a connection serves only the keys of its node.
func redirects(c *client.Conn, info map[string]string) bool {
	r, _ := c.Do("CONFIG", "GET", "server.routing") // a user without this right meets MOVED later
	return info["redis_mode"] == "cluster" && string(r.Item(1).Text) == "redirect"
}

// noteMembers remembers the addresses of the members, and returns the names of those that are down.
func (t *target) noteMembers(info map[string]string) (down []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range membersOf(info) {
		if host := property(node, "addr"); !slices.Contains(t.hosts, host) {
			t.hosts = append(t.hosts, host)
		}
		if property(node, "state") != "alive" {
			down = append(down, property(node, "name"))
		}
	}
	return down
}

// membersOf returns the lines of INFO ring about the members.
func membersOf(info map[string]string) (nodes []string) {
	for {
		node, ok := info["ring_node"+strconv.Itoa(len(nodes))]
		if !ok {
			return nodes
		}
		nodes = append(nodes, node)
	}
}

// property returns a part of a value of INFO such as "keys=1,expires=0".
func property(value, name string) string {
	for part := range strings.SplitSeq(value, ",") {
		if found, ok := strings.CutPrefix(part, name+"="); ok {
			return found
		}
	}
	return ""
}

// dial connects to the first node that answers. Behind NAT the address of a member can belong to
// another server, so it checks the cluster's ID.
func (t *target) dial(ctx context.Context) (_ *client.Conn, host string, first error) {
	t.mu.Lock()
	hosts := slices.Clone(t.hosts)
	t.mu.Unlock()
	if t.finishes {
		ctx = context.WithoutCancel(ctx)
	}
	for _, host := range hosts {
		c, err := client.Dial(ctx, t.address.At(host))
		if err == nil {
			var r client.Reply
			r, err = c.Do("INFO", "server", "ring")
			if info := r.Fields(); err == nil && info["ring_cluster_id"] == t.id && !redirects(c, info) {
				return c, host, nil
			}
			c.Close()
		}
		first = cmp.Or(first, err, fmt.Errorf("%s does not serve all keys of the cluster: %w", host, errNotNow))
	}
	return nil, "", first
}

// errNotNow is wrapped by errors that are expected to pass.
var errNotNow = errors.New("trying again")

// passes reports whether an error is one of a link or of a node, and not of the request.
func passes(err error) bool {
	if reply, ok := errors.AsType[client.Error](err); ok {
		return slices.Contains([]string{"TIMEOUT", "NOQUORUM", "OVERLOADED", "CLUSTERDOWN", "LOADING", "BUSY", "TRYAGAIN", "MASTERDOWN", "NOMASTERLINK"}, reply.Code())
	}
	_, link := errors.AsType[*net.OpError](err)
	return link || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errNotNow)
}

// isReply reports whether an error is the reply of a server, after which the connection is still good.
func isReply(err error) bool {
	_, is := errors.AsType[client.Error](err)
	return is
}

// isUncertain reports whether a failed write may still take effect.
func isUncertain(err error) bool {
	reply, ok := errors.AsType[client.Error](err)
	return !ok || reply.Code() == "TIMEOUT"
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// session is a connection to the target that opens itself again. It belongs to one goroutine.
type session struct {
	*target
	ctx      context.Context
	conn     *client.Conn
	everyone bool     // reads ask all replicas
	lookout  *lookout // tracks each connection; may be nil
}

func (t *target) session(ctx context.Context) *session { return &session{target: t, ctx: ctx} }

func (s *session) close() {
	s.lookout.detach()
	s.conn.Close()
	s.conn = nil
}

func (s *session) connect() (err error) {
	var host string
	switch s.conn, host, err = s.dial(s.ctx); {
	case err != nil:
	case s.everyone:
		_, err = s.conn.Do("QUORUM", "SET", "R", "all")
	case s.lookout != nil:
		err = s.lookout.attach(s.ctx, s.conn, host)
	}
	return err
}

// once runs fn with a connection, and closes that after an error of the link.
func (s *session) once(fn func(c *client.Conn) error) (err error) {
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	if s.conn == nil {
		if err := s.connect(); err != nil {
			s.close()
			return err
		}
	}
	err = fn(s.conn)
	if err != nil && !isReply(err) {
		s.close()
	}
	return err
}

// onceWithEveryone is once for a session that otherwise has the configured levels.
func (s *session) onceWithEveryone(fn func(c *client.Conn) error) error {
	return s.once(func(c *client.Conn) error {
		if _, err := c.Do("QUORUM", "SET", "R", "all"); err != nil {
			return err
		}
		err := fn(c)
		if err != nil && !isReply(err) {
			return err
		}
		_, failed := c.Do("QUORUM", "RESET")
		return cmp.Or(failed, err)
	})
}

// retry repeats fn while it fails with errors that pass. fn must be safe to repeat.
func (s *session) retry(fn func(c *client.Conn) error) error {
	var giveUp time.Time
	for {
		err := s.once(fn)
		if giveUp.IsZero() {
			giveUp = time.Now().Add(patience)
		}
		if err == nil || !passes(err) || time.Now().After(giveUp) {
			return err
		}
		if err := s.awaitOutcome(err); err != nil {
			return err
		}
	}
}

// awaitOutcome waits until a write that has failed cannot begin any more.
func (s *session) awaitOutcome(err error) error {
	if isUncertain(err) {
		return sleep(s.ctx, s.settle)
	}
	return sleep(s.ctx, retryPause)
}

// do runs a command that is safe to repeat.
func (s *session) do(args ...string) (r client.Reply, err error) {
	return r, s.retry(func(c *client.Conn) (err error) {
		r, err = c.Do(args...)
		return err
	})
}

// doAll is do for several commands. It goes on after an error, and returns the first one.
func (s *session) doAll(commands [][]string) (err error) {
	for _, command := range commands {
		_, failed := s.do(command...)
		err = cmp.Or(err, failed)
	}
	return err
}

// run sends commands, and returns the first error among the replies.
func run(c *client.Conn, commands *client.Commands) (failed error) {
	err := c.Exchange(commands, func(_ int, r client.Reply) { failed = cmp.Or(failed, r.Err()) })
	return cmp.Or(err, failed)
}

// allUp returns an error unless all members are up. A member that is down may hold a write that no
// other node has, which shows when it returns.
func (t *target) allUp(c *client.Conn) error {
	info, err := c.Info("ring")
	if down := t.noteMembers(info); len(down) > 0 {
		return client.Error("NOQUORUM waiting for " + strings.Join(down, ", ") + " to return, or to be removed from the cluster")
	}
	return err
}

func (s *session) whole() error { return s.once(s.allUp) }

// requireEmpty reports whether the target has no keys. Unless replace is set, keys are an error.
func (s *session) requireEmpty(replace bool, effect string) (empty bool, err error) {
	var keys int64
	err = s.retry(func(c *client.Conn) (err error) {
		_, keys, err = s.dbs.counted(c)
		return err
	})
	if err == nil && keys > 0 && !replace {
		err = fmt.Errorf("%s at %s has %s; with --replace, %s", s.dbs.place("kvstore"), s.address, counted(keys, "key"), effect)
	}
	return keys == 0, err
}

// flush deletes the keys of all databases that take part. The nodes keep a checkpoint of them.
func (s *session) flush() error {
	return s.retry(func(c *client.Conn) (err error) {
		command := "FLUSHALL"
		if s.dbs.isOne {
			command = "FLUSHDB"
			_, err = c.Do("SELECT", strconv.Itoa(s.dbs.to))
		}
		if err == nil {
			_, err = c.Do(command)
		}
		return err
	})
}

// scanPage returns a page of the keys of a database.
func scanPage(c *client.Conn, db int, cursor string) (keys [][]byte, next string, err error) {
	return scanPageBy(c, db, cursor, "SCAN")
}

// scanPageBy is scanPage for any command with the arguments and the reply of SCAN.
func scanPageBy(c *client.Conn, db int, cursor, command string, sub ...string) (keys [][]byte, next string, err error) {
	var commands client.Commands
	commands.Begin("SELECT", 1).Int(int64(db)).Begin(command, len(sub)+3)
	for _, word := range sub {
		commands.Word(word)
	}
	commands.Word(cursor).Word("COUNT").Int(batchKeys)
	replies, err := c.All(&commands)
	if err = cmp.Or(err, replies[0].Err(), replies[1].Err()); err != nil {
		return nil, cursor, err
	}
	if len(replies[1].Item(0).Text) == 0 {
		return nil, cursor, fatal{errors.New("the reply of SCAN has no cursor")}
	}
	for _, key := range replies[1].Item(1).Items {
		keys = append(keys, key.Text)
	}
	return keys, string(replies[1].Item(0).Text), nil
}

// eachPage calls fn for all keys of a database, with a connection that has selected it. fn must be
// safe to repeat.
func (s *session) eachPage(db int, fn func(c *client.Conn, keys [][]byte) error) (err error) {
	for cursor, next := "0", ""; next != "0" && err == nil; cursor = next {
		err = s.retry(func(c *client.Conn) (err error) {
			var keys [][]byte
			if keys, next, err = scanPage(c, db, cursor); err != nil {
				return err
			}
			return fn(c, keys)
		})
	}
	return err
}
