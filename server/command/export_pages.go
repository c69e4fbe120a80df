package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
	"kvstore/server/rdb"
	storagekey "kvstore/storage/key"
	"kvstore/storage/pieces"
)

const (
	// exportReads is the number of keys that SYNC reads at the same time.
	exportReads = 16
	// exportPage is the size from which a part of the file is sent, and above which a collection or a chunked string is read in pages.
	exportPage = 1 << 20
	// exportSilence is the time after which a part is sent although no key was found, so that the client waits on.
	exportSilence = time.Second
	// A read that fails is repeated for ten seconds, because no error can follow a part of the file.
	exportAttempts, exportPause = 40, 250 * time.Millisecond
)

// exportFile writes all keys as an RDB file, part by part.
type exportFile struct {
	c       *Ctx // with a session of its own
	dialect rdb.Dialect
	slots   []ring.SlotRange
	strict  *keyspace.Snapshot // nil if the keys are read one by one
	page    keyspace.Page      // that is being written
	send    func(part []byte) error
	sum     rdb.Output
	part    []byte
	sent    time.Time // of the last part; so the first one leaves after one page
}

// write sends all parts but the last one, which it returns. The file begins with some auxiliary fields.
func (f *exportFile) write(ctx context.Context, fields []byte) ([]byte, error) {
	f.part = append(f.dialect.BeginFile(), fields...)
	for _, l := range f.c.Env.Scripts.Libraries() {
		f.part = rdb.AppendLibrary(f.part, []byte(l.Code))
	}
	var selected uint8
	f.part = rdb.AppendDatabase(f.part, 0)
	for _, db := range f.c.databasesWithData(ctx, keyspace.Query{Slots: f.slots, Levels: f.levels()}) {
		for q := (keyspace.Query{DB: db, Count: keysPage, Slots: f.slots, Levels: f.levels()}); ; {
			page, err := f.scan(ctx, q)
			if len(page.Keys) > 0 && db != selected { // Redis refuses a file that selects a database which it lacks
				selected, f.part = db, rdb.AppendDatabase(f.part, storagekey.DatabaseNumber(db))
			}
			for keys := range slices.Chunk(page.Keys, exportReads) {
				if err == nil {
					err = f.writeKeys(ctx, db, keys)
				}
			}
			if err == nil && time.Since(f.sent) > exportSilence { // a scan passes the keys of all databases
				f.part = rdb.AppendDatabase(f.part, storagekey.DatabaseNumber(selected))
				err = f.sendPart()
			}
			if err != nil {
				return nil, err
			}
			if q.Cursor = page.Cursor; q.Cursor == 0 {
				break
			}
		}
	}
	return f.sum.End(f.part), nil
}

// newExportFile returns the file for a session, with the strict databases as they are now. It must be closed.
func newExportFile(ctx context.Context, c *Ctx, d rdb.Dialect) (f *exportFile, err error) {
	f = &exportFile{c: &Ctx{Session: new(*c.Session), Env: c.Env, Levels: c.Levels}, dialect: d, slots: c.slots()}
	f.strict, err = c.Env.snapshot(ctx, 0, f.levels())
	return f, err
}

func (f *exportFile) close() {
	if f.strict != nil {
		f.strict.Close()
	}
}

func (f *exportFile) hasSnapshotOf(db uint8) bool { return f.strict != nil && db != storagekey.Sloppy }

// scan makes the next page of keys the present one.
func (f *exportFile) scan(ctx context.Context, q keyspace.Query) (keyspace.Page, error) {
	scan := f.c.Env.Keys.Scan
	if f.hasSnapshotOf(q.DB) {
		scan = f.strict.Scan
	}
	err := persist(ctx, func() (err error) {
		f.page, err = scan(ctx, q)
		return err
	})
	return f.page, err
}

// read runs a read of a key of the present page, and returns it with its reply.
func (f *exportFile) read(ctx context.Context, s op.Step, isPaged bool) (r *op.Request, err error) {
	err = persist(ctx, func() error {
		r = &op.Request{Op: s.Op, DB: s.DB, Key: s.Key, Args: s.Args, Proto: 2, Levels: f.levels(), Paged: isPaged}
		if f.hasSnapshotOf(r.DB) {
			return f.strict.Read(ctx, f.page, r)
		}
		return f.c.Env.Requests.Do(ctx, r)
	})
	return r, err
}

// levels returns those of the client in a strict database. In the sloppy one, fallbacks would answer for all databases.
func (f *exportFile) levels() op.Levels { return f.c.Env.LevelsIn(0, f.c.levels()) }

// persist repeats a read while it fails.
func persist(ctx context.Context, read func() error) error {
	for attempt := 1; ; attempt++ {
		err := read()
		if err == nil || attempt == exportAttempts {
			return err
		}
		select {
		case <-time.After(exportPause):
		case <-ctx.Done():
			return err
		}
	}
}

func (f *exportFile) flush() error {
	if len(f.part) < exportPage {
		return nil
	}
	return f.sendPart()
}

func (f *exportFile) sendPart() error {
	defer func() { f.sent = time.Now() }()
	part := f.part
	f.sum.Add(part)
	f.part = nil
	return f.send(part)
}

func (f *exportFile) writeKeys(ctx context.Context, db uint8, keys [][]byte) error {
	var records [exportReads][]byte
	var errs [exportReads]error
	var wg sync.WaitGroup
	for i, key := range keys {
		wg.Go(func() {
			r, err := f.read(ctx, op.Step{Op: opsExport[f.dialect], DB: db, Key: key, Args: [][]byte{key, nil}}, false)
			records[i], errs[i] = r.Out, err
		})
	}
	wg.Wait()
	for i, key := range keys {
		err := errs[i]
		if refusal := copyRefusal(records[i]); refusal != nil {
			return fmt.Errorf("key %.80q: %w", key, refusal)
		}
		if t, deadline := rdb.PeekKey(records[i]); err == nil && isIncomplete(records[i], key) {
			err = f.writeLarge(ctx, db, key, t, deadline)
		} else {
			f.part = pieces.Append(f.part, records[i])
		}
		if err = errors.Join(err, f.flush()); err != nil {
			return err
		}
	}
	return nil
}

// isIncomplete reports whether runExport has left out all or a part of the value.
func isIncomplete(record, key []byte) bool {
	t, deadline := rdb.PeekKey(record)
	if t != rdb.String && t != rdb.Module {
		return len(record) > exportPage
	}
	return len(record) == len(rdb.AppendKey(nil, t, key, deadline))
}

// writeString copies the reply of GET.
func (f *exportFile) writeString(in *pagedReply, key []byte, deadline int64) error {
	if IsNull(in.rest) { // it was deleted meanwhile
		return nil
	}
	left := in.header('$')
	f.part = rdb.AppendLength(rdb.AppendKey(f.part, rdb.String, key, deadline), left)
	for left > 0 && in.err == nil {
		in.fetch()
		n := min(left, len(in.rest))
		if n == 0 {
			return cmp.Or(in.err, io.ErrUnexpectedEOF)
		}
		f.part, in.rest, left = pieces.Append(f.part, in.rest[:n]), in.rest[n:], left-n
		in.err = f.flush()
	}
	return in.err
}

// writeLarge converts the pages of a reply, which come from one snapshot of the value.
func (f *exportFile) writeLarge(ctx context.Context, db uint8, key []byte, dump rdb.Type, deadline int64) error {
	t := typeOf(findType(func(v valueType) bool { return v.dump == dump }))
	read, args := opExportFields, [][]byte{nil, key}
	if dump == rdb.String {
		read = f.c.Env.Table.Lookup([]byte("get")).Op
	} else if dump == rdb.Module { // a document is always whole
		read = opExportFilter
	} else if dump != f.dialect.ExpiringHash() {
		words := bytes.Fields([]byte(t.readAll))
		read, args = f.c.Env.Table.Lookup(words[0]).Op, slices.Insert(words, 1, key)
	}
	r, err := f.read(ctx, op.Step{Op: read, DB: db, Key: key, Args: args}, true)
	if err != nil {
		return err
	}
	in := pagedReply{ctx: ctx, rest: r.Out, more: r.More}
	defer in.close()
	if bytes.HasPrefix(r.Out, []byte("-WRONGTYPE")) { // it was replaced meanwhile
		return f.writeKeys(ctx, db, [][]byte{key})
	}
	if dump == rdb.String {
		return f.writeString(&in, key, deadline)
	}
	if read == opExportFilter {
		return f.writeFilter(&in, key, deadline)
	}
	if read == opExportFields {
		return f.writeFields(&in, key, deadline)
	}
	n, pairs := in.header('*'), t.named && (t.valued || t.scored)
	if pairs {
		n /= 2
	}
	if n > 0 && t.exported != nil {
		return t.exported(f, &in, n, key, deadline)
	}
	if n > 0 {
		f.part = rdb.AppendLength(rdb.AppendKey(f.part, t.dump, key, deadline), n)
	}
	for ; n > 0 && in.err == nil; n-- {
		e := collection.Element{Name: in.bulk()}
		if e.Value = e.Name; pairs {
			e.Value = in.bulk()
		}
		if t.scored {
			e.Score, _ = resp.ParseDouble(e.Value)
		}
		f.part = t.appendDumped(f.part, e)
		if err := f.flush(); err != nil {
			return err
		}
	}
	return in.err
}

// pagedReply reads a string, or an array of strings. No string of an array spans two pages.
type pagedReply struct {
	ctx  context.Context
	rest []byte
	more op.Pages
	err  error
}

func (p *pagedReply) close() {
	if p.more != nil {
		p.more.Close()
	}
}

// fetch takes the next page once the present one is used up.
func (p *pagedReply) fetch() {
	for last := false; len(p.rest) == 0 && p.more != nil && p.err == nil; {
		if p.rest, last, p.err = p.more.Next(p.ctx); last {
			p.more = nil
		}
	}
}

// header reads the length with which an array or a string begins.
func (p *pagedReply) header(kind byte) int {
	p.fetch()
	line, rest, _ := bytes.Cut(p.rest, []byte("\r\n"))
	n, ok := resp.ParseInt64(bytes.TrimPrefix(line, []byte{kind}))
	if p.err == nil && (!ok || n < 0) {
		p.err = fmt.Errorf("unexpected reply %.80q", line)
	}
	if p.rest = rest; p.err != nil {
		return 0
	}
	return int(n)
}

func (p *pagedReply) bulk() (b []byte) {
	n := p.header('$')
	if p.err == nil && n+2 > len(p.rest) {
		p.err = io.ErrUnexpectedEOF
	}
	if p.err == nil {
		b, p.rest = p.rest[:n], p.rest[n+2:]
	}
	return b
}

// exportPages is a file whose parts are made as the client takes them. Its goroutine begins with the first
// call of Next, and ends with the file, with Close or with the context of that call.
type exportPages struct {
	file   *exportFile
	mark   []byte // follows the file
	begin  sync.Once
	parts  chan exportPart
	closed context.Context
	stop   context.CancelFunc
}

type exportPart struct {
	bytes []byte
	last  bool
	err   error
}

func (p *exportPages) Next(ctx context.Context) (page []byte, last bool, err error) {
	p.begin.Do(func() { go p.produce(context.AfterFunc(ctx, p.stop)) })
	select {
	case part := <-p.parts:
		return part.bytes, part.last, part.err
	case <-p.closed.Done():
		return nil, false, p.closed.Err()
	}
}

func (p *exportPages) produce(forget func() bool) {
	defer p.stop()
	defer forget()
	offer := func(part exportPart) error {
		select {
		case p.parts <- part:
			return nil
		case <-p.closed.Done():
			return p.closed.Err()
		}
	}
	p.file.send = func(part []byte) error { return offer(exportPart{bytes: part}) }
	end, err := p.file.write(p.closed, nil)
	_ = offer(exportPart{append(end, p.mark...), err == nil, err}) // nobody waits any more
}

func (p *exportPages) Close() { p.stop() }
