package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/resp/client"
	"kvstore/server/migrate/group"
)

// ackInterval is the time between two acknowledgements. A master sends no stream before the first one
// that follows the end of its snapshot.
const ackInterval = 250 * time.Millisecond

// follower follows one master.
type follower struct {
	*mover
	shard int
	spool *spool
	calls chan func(*applier) // run by the applier between two batches
	// checked tells the mover that the first snapshot can be loaded, and waits for the other followers.
	checked func(ctx context.Context) error

	applied  atomic.Int64
	watching atomic.Bool // the target belongs to the application, so nothing is applied
	process  string      // the ID of the process from which an applier has last read
	late     error       // what the last applier has found after the cut-over

	mu       sync.Mutex
	report   Status
	linkDown error
	link     link // the last one
	reader   link // the last connection of an applier to the source
}

func (f *follower) group() *group.Group { return f.from.groups[f.shard] }

// relink closes the connections that do not lead to the master. A former master may keep them open.
func (f *follower) relink(master string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range []link{f.link, f.reader} {
		if l.host != master {
			l.Close()
		}
	}
}

func (f *follower) show(change func(*Status)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.report)
}

func (f *follower) setLink(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.linkDown = err
}

// link is a connection after PSYNC.
type link struct {
	*client.Conn
	host    string
	full    bool // a snapshot follows
	rewinds bool // the stream continues before the end of the spool
	id      string
	offset  int64 // at which the stream begins
}

// connect asks the master to continue the spool. It tries until that or a new snapshot is granted.
func (f *follower) connect(ctx context.Context) (link, error) {
	var end ending
	for {
		l, err := f.handshake(ctx)
		f.mu.Lock()
		f.link, f.linkDown = l, err
		f.mu.Unlock()
		if err == nil || isFatal(err) {
			return l, err
		}
		if f.watching.Load() {
			if err := end.check(ctx, f.group(), f.notes); err != nil {
				return l, err
			}
		}
		if err := sleep(ctx, retryPause); err != nil {
			return l, err
		}
	}
}

func (f *follower) handshake(ctx context.Context) (l link, err error) {
	if l.Conn, l.host, err = f.from.dial(ctx, f.shard); err != nil {
		return l, err
	}
	info, err := l.Info()
	server := group.Describe(info)
	if err == nil && !server.HasKeys && f.hasCopy.Load() {
		var dbs []int
		dbs, _, err = findDatabases(l.Conn, f.Databases)
		server.HasKeys = len(dbs) > 0
	}
	if err == nil {
		err = f.requestStream(&l, server)
	}
	switch {
	case err != nil:
	case l.full && f.watching.Load():
		err = lostSight(fmt.Errorf("%s runs, and cannot continue the stream", l.host))
	default:
		err = f.admit(l, server)
	}
	if err != nil {
		l.Close()
	}
	return l, err
}

// requestStream sends PSYNC, and notes the answer in the link.
func (f *follower) requestStream(l *link, server group.Server) (err error) {
	p, end := f.spool.state()
	rewinds := f.mustRewind(server)
	if p.ID == "" {
		p.ID, end = "?", -2
	} else if rewinds {
		end = server.Fork
	}
	var hello client.Commands
	hello.Begin("PING", 0).Begin("REPLCONF", 4).Word("capa").Word("eof").Word("capa").Word("psync2")
	hello.Begin("REPLCONF", 2).Word("version").Word("9.1.0") // Redis refuses it; Valkey sends an older format without it
	_, err = l.All(&hello)
	var r client.Reply
	if err == nil {
		r, err = l.Do("PSYNC", p.ID, strconv.FormatInt(end+1, 10))
	}
	switch words := append(strings.Fields(string(r.Text)), "", "", ""); {
	case isFatal(err):
		err = fmt.Errorf("the source refuses PSYNC; to move without it, delete %s and begin again with --replace: %w", f.Dir, err)
	case err != nil:
	case words[0] == "CONTINUE":
		l.id, l.offset, l.rewinds = cmp.Or(words[1], p.ID), end, rewinds
	case words[0] == "FULLRESYNC":
		l.full, l.id = true, words[1]
		l.offset, err = strconv.ParseInt(words[2], 10, 64)
	default:
		err = fatal{fmt.Errorf("the source answers PSYNC with %.80q", r.Text)}
	}
	return err
}

// run follows the master until a fatal error. Each round serves one snapshot and its stream.
func (f *follower) run(ctx context.Context) (err error) {
	var l link
	if p, _ := f.spool.state(); p.ID == "" {
		l, err = f.connect(ctx)
	}
	for err == nil {
		if l.rewinds {
			err, l.rewinds = f.rewind(l), false
			continue
		}
		if !l.full {
			l, err = f.follow(ctx, l)
			err = cmp.Or(f.late, err)
			continue
		}
		if err = f.download(l); err == nil {
			l.full = false
		} else if l.Close(); !isFatal(err) {
			f.setLink(err)
			l, err = f.connect(ctx)
		}
	}
	l.Close()
	return err
}

// download replaces the spool by a new snapshot.
func (f *follower) download(l link) error {
	f.show(func(s *Status) { *s = Status{Phase: PhaseSnapshot} })
	f.applied.Store(l.offset)
	if err := f.spool.reset(l.offset); err != nil {
		return err
	}
	file, err := os.OpenFile(f.spool.path("snapshot"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return onDisk(err)
	}
	defer file.Close()
	err = l.Snapshot(file)
	if _, disk := errors.AsType[*os.PathError](err); disk || err == nil {
		err = onDisk(cmp.Or(err, file.Sync()))
	}
	if err != nil {
		return err
	}
	return f.spool.save(func(p *position) { p.ID = l.id })
}

// follow receives and applies the stream. It returns a link that does not continue the spool.
func (f *follower) follow(ctx context.Context, l link) (next link, err error) {
	applying, stop := context.WithCancelCause(ctx)
	receiving, fail := context.WithCancelCause(ctx) // outlives the call: it owns the next link
	var applier sync.WaitGroup
	applier.Go(func() {
		if err := f.apply(applying); applying.Err() == nil {
			fail(err)
		}
	})
	defer applier.Wait()
	defer stop(nil)
	for {
		if l.Conn != nil {
			forget := context.AfterFunc(receiving, l.Close)
			err = f.receive(l)
			if forget(); isFatal(err) {
				return link{}, err
			}
			f.setLink(err)
		}
		if l, err = f.connect(receiving); errors.Is(err, errOtherHistory) {
			return l, errors.Join(err, f.drain(receiving))
		}
		if err != nil || l.full || l.rewinds {
			return l, cmp.Or(context.Cause(receiving), err)
		}
		if err := f.spool.save(func(p *position) { p.ID = l.id }); err != nil {
			return l, err
		}
	}
}

// receive copies the stream to the spool until the link fails.
func (f *follower) receive(l link) (err error) {
	asked, done, failed := make(chan struct{}, 1), make(chan struct{}), make(chan error, 1)
	go func() {
		failed <- f.acknowledge(l, asked, done)
		l.Close()
	}()
	for b := make([]byte, 64<<10); err == nil; {
		var n int
		if n, err = l.Read(b); err != nil {
			break
		}
		if _, err = f.spool.Write(b[:n]); bytes.Contains(b[:n], []byte("GETACK")) && len(asked) == 0 {
			asked <- struct{}{} // a word that is split between two reads waits for the next tick
		}
	}
	l.Close()
	close(done)
	if ack := <-failed; isFatal(ack) {
		return ack
	}
	if err == io.EOF {
		err = errors.New("the source has closed the connection")
	}
	return err
}

// acknowledge tells the master which bytes are on the disk, because its WAIT counts this replica.
func (f *follower) acknowledge(l link, asked, done <-chan struct{}) error {
	tick := time.NewTicker(ackInterval)
	defer tick.Stop()
	for {
		end, err := f.spool.sync()
		if err == nil {
			err = l.Send("REPLCONF", "ACK", strconv.FormatInt(end, 10))
		}
		if err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-asked:
		case <-done:
			return nil
		}
	}
}

// loadSnapshot replaces the shard's keys in the target by those of the snapshot.
func (f *follower) loadSnapshot(s *session, found losses) error {
	f.show(func(s *Status) { s.Phase = PhaseLoading })
	file, err := os.Open(f.spool.path("snapshot"))
	if err != nil {
		return onDisk(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return onDisk(err)
	}
	from, c := snapshot{"the snapshot of the source", file, info.Size(), f.Databases, f.to.limits}, census{refused: refusals{}, losses: found}
	err = from.count(&c, nil, func(k key, why error) { c.refused.add(why, k) })
	if c.refuseLibraries(f.to); f.Databases.isOne {
		c.libraries = nil // the cut-over adds them
	}
	if err == nil {
		fmt.Fprint(f.notes, found.findings("kvstore"))
		err = c.refused.check(f.notes, f.Skip)
	}
	if err != nil {
		return cmp.Or(f.spool.save(func(p *position) { p.ID = "" }), error(fatal{err})) // the next start takes a new one
	}
	if err := f.checked(s.ctx); err != nil {
		return err
	}
	f.show(func(s *Status) { s.Keys, s.TotalKeys = 0, c.total })
	if err := f.purge(s, -1); err != nil {
		return err
	}
	err = s.load(from, len(f.from.shards), c.libraries, func(b batch) { f.show(func(s *Status) { s.Keys += int64(len(b.values)) }) })
	if err != nil {
		return err
	}
	if err := f.spool.save(func(p *position) { p.Loaded = true }); err != nil {
		return err
	}
	return onDisk(os.Remove(file.Name()))
}

// purge deletes the shard's keys in a database of the target, or in all if only is negative.
func (f *follower) purge(s *session, only int) (err error) {
	for _, db := range s.dbs.all() {
		if err != nil || only >= 0 && db != only {
			continue
		}
		err = s.eachPage(db, func(c *client.Conn, keys [][]byte) error {
			var commands client.Commands
			for _, k := range keys {
				if f.from.shards[f.shard].has(k) {
					commands.Begin("DEL", 1).Arg(k)
				}
			}
			return run(c, &commands)
		})
	}
	return err
}
