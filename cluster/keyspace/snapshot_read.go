package keyspace

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
	"kvstore/storage/pieces"
)

// The steps of call.ReadSnapshot, with what their requests have. A time is a Unix millisecond (8).
const (
	stepList      step = iota + 1 // the time ‖ a scanRequest; the answer is a foundList
	stepStamps                    // a database (1) ‖ names; the answer has term (8) and time (8) for each
	stepRun                       // the time ‖ 1 if the reply may be paged ‖ an op.Step; the answer is a ticket (8) ‖ the reply
	stepDatabases                 // the answer has a byte for each
)

const stampSize = 16

// Scan is Keyspace.Scan at the moment of the snapshot. It ignores the levels of the query.
func (s *Snapshot) Scan(ctx context.Context, q Query) (Page, error) {
	q.at = s
	page, err := s.k.Scan(ctx, q)
	return page, s.endPauseAfter(err)
}

// endPauseAfter takes the outcome of a read. After a failure no client waits any longer for a pause, whose Check then
// fails. The next one does without a member that is lost.
func (s *Snapshot) endPauseAfter(err error) error {
	if err != nil && s.Pauses() {
		s.Close()
	}
	return err
}

// Databases returns the strict databases in which any member has a key. It reads the heads of all records.
func (s *Snapshot) Databases(ctx context.Context) ([]uint8, error) {
	if s.own != nil {
		dbs, err := databasesIn(s.own.image)
		return dbs, s.endPauseAfter(err)
	}
	var dbs []uint8
	for _, a := range s.ask(ctx, s.members, call.ReadSnapshot, s.request(stepDatabases, nil)) {
		if dbs = append(dbs, a.body...); a.err != nil {
			return nil, s.endPauseAfter(refusal(a.err))
		}
	}
	slices.Sort(dbs)
	return slices.Compact(dbs), nil
}

// sameHolders returns the end of the run of partitions, from that of a token on, that the same images have.
func (s *Snapshot) sameHolders(t ring.Token) ring.Token {
	first := s.copies[s.ring.PartitionOf(t)]
	for t < ring.TokenEnd {
		p := s.ring.PartitionOf(t)
		if c := s.copies[p]; c.need != first.need || !sameNodes(c.holders, first.holders) {
			break
		}
		_, t = s.ring.TokenRange(p)
	}
	return t
}

// list returns what enough images have of a range. Where they differ, each list gets the newest version.
func (s *Snapshot) list(ctx context.Context, q scanRequest) ([]foundList, error) {
	if s.own != nil {
		return s.listOwn(ctx, q)
	}
	c := s.copies[s.ring.PartitionOf(q.lo)]
	ask := s.k.scanAt
	if s.isPaused.Load() { // all holders, for the writes that are not acknowledged yet, and no wait for a lost one
		c.need, ask = len(c.holders), s.k.askHolders
	}
	request := s.request(stepList, q.append(binary.BigEndian.AppendUint64(nil, uint64(s.now))))
	lists, err := ask(ctx, c.holders, c.holders, c.need, call.ReadSnapshot, request)
	if err != nil || len(lists) == 1 {
		return lists, err
	}
	return lists, s.resolve(ctx, q.db, lists)
}

// resolve decides between the versions that lists have of a key. Their times cannot, because a deposed leader may have
// stored a write that is later than one of its successor.
func (s *Snapshot) resolve(ctx context.Context, db uint8, lists []foundList) error {
	first, differs := make(map[string]*found), make(map[string]bool)
	for _, f := range versionsIn(lists) {
		if other := first[string(f.name)]; other == nil {
			first[string(f.name)] = f
		} else if other.dot != f.dot {
			differs[string(f.name)] = true
		}
	}
	newest, stamps := make(map[string]found), make(map[string][]byte)
	for i := 0; i < len(lists) && len(differs) > 0; i++ {
		versions := slices.DeleteFunc(versionsIn(lists[i:i+1]), func(f *found) bool { return !differs[string(f.name)] })
		answer, err := s.stampsOf(ctx, db, versions)
		if err != nil {
			return err
		}
		for j, f := range versions {
			if stamp := answer[j*stampSize:][:stampSize]; bytes.Compare(stamp, stamps[string(f.name)]) > 0 {
				newest[string(f.name)], stamps[string(f.name)] = *f, stamp
			}
		}
	}
	for _, f := range versionsIn(lists) {
		if winner, ok := newest[string(f.name)]; ok {
			*f = winner
		} else {
			f.holder = first[string(f.name)].holder // which is this node, if it has the key
		}
	}
	return nil
}

// versionsIn returns the items of some lists, without those that only say where to go on.
func versionsIn(lists []foundList) (versions []*found) {
	for _, l := range lists {
		for i := range l.items {
			if l.items[i].dot.Time != 0 {
				versions = append(versions, &l.items[i])
			}
		}
	}
	return versions
}

// stampsOf asks for the places of some versions of one holder in the order of their keys.
func (s *Snapshot) stampsOf(ctx context.Context, db uint8, versions []*found) ([]byte, error) {
	if len(versions) == 0 {
		return nil, nil
	}
	names := []byte{db}
	for _, f := range versions {
		names = message.AppendString(names, f.name)
	}
	var answer []byte
	err := call.UntilEnough(ctx, func(ctx context.Context) (err error) {
		answer, err = s.k.o.Calls.Ask(ctx, versions[0].holder, call.ReadSnapshot, s.request(stepStamps, names))
		return err
	})
	if err == nil && len(answer) != stampSize*len(versions) {
		err = call.ErrMalformed
	}
	return answer, refusal(err)
}

func (s *Snapshot) keysElsewhere(page []found) map[string]ring.NodeID {
	holders := make(map[string]ring.NodeID)
	for _, f := range page {
		if f.holder != s.id.Node {
			holders[string(f.name)] = f.holder
		}
	}
	return holders
}

// Read runs a read of a key that a page of the snapshot has. It sets Out and More of the request.
func (s *Snapshot) Read(ctx context.Context, in Page, r *op.Request) error {
	holder, paged := cmp.Or(in.elsewhere[string(r.Key)], s.id.Node), byte(0)
	if r.Paged {
		paged = 1
	}
	request := append(binary.BigEndian.AppendUint64(nil, uint64(s.now)), paged)
	request = message.AppendStep(request, &op.Step{Op: r.Op, DB: r.DB, Proto: r.Proto, Key: r.Key, Args: r.Args})
	answer, err := s.k.o.Calls.Ask(ctx, holder, call.ReadSnapshot, s.request(stepRun, request))
	if err != nil || len(answer) < 8 {
		return cmp.Or(refusal(err), call.ErrMalformed)
	}
	if ticket := binary.BigEndian.Uint64(answer); ticket != 0 {
		r.More = s.k.o.Transactions.Rest(op.Ticket{Node: holder, Number: ticket})
	}
	r.Out = answer[8:]
	return nil
}

// serveImage answers a read of this node's part of a snapshot.
func (k *Keyspace) serveImage(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	step, id, in := readRequest(body)
	var image *replica.Image
	k.withImage(id, func(i *keptImage) {
		if i.image != nil {
			image = i.image.Share()
		}
	})
	if image == nil {
		return nil, errSnapshotLost
	}
	defer image.Close()
	switch step {
	case stepList:
		now := int64(in.Uint64())
		q, err := decodeScan(in.Rest())
		if err != nil {
			return nil, err
		}
		return k.list(ctx, &lister{k: k, from: image, q: q, now: now})
	case stepStamps:
		return stampsIn(image, in)
	case stepDatabases:
		return databasesIn(image)
	case stepRun:
		return k.runOn(image, in)
	}
	return nil, call.ErrMalformed
}

// databasesIn serves stepDatabases.
func databasesIn(image *replica.Image) (dbs []byte, _ error) {
	all := replica.HeadScan{Lower: key.AppendToken(nil, 0), Upper: key.AppendToken(nil, uint64(ring.TokenEnd))}
	err := image.Heads(&all, func(_ []byte, h *replica.Head) bool {
		db := h.Key.DB
		isStrict := key.IsOfClients(db) && db != key.Sloppy
		if isStrict && !h.Deleted && !slices.Contains(dbs, db) {
			dbs = append(dbs, db)
		}
		return true
	})
	return dbs, err
}

// stampsIn serves stepStamps.
func stampsIn(image *replica.Image, in *codec.Reader) (out []byte, _ error) {
	for db := in.Byte(); in.More(); {
		name := in.Bytes()
		record, err := image.Record(replica.Key{Token: ring.TokenOf(db, name), DB: db, Name: name})
		if err != nil {
			return nil, err
		}
		term, at := vclock.PeekStrict(record)
		out = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, uint64(term)), uint64(at))
	}
	return out, nil
}

// runOn serves stepRun.
func (k *Keyspace) runOn(image *replica.Image, in *codec.Reader) ([]byte, error) {
	now, isPaged, s := int64(in.Uint64()), in.Byte() == 1, message.ReadStep(in, k.o.Requests.Options.Ops)
	if in.Failed() || s.Op.Write {
		return nil, call.ErrMalformed
	}
	rest := &replyPages{view: image.NewView(replica.Key{Token: ring.TokenOf(s.DB, s.Key), DB: s.DB, Name: s.Key})}
	run := op.Run{Call: op.Call{Args: s.Args, Key: s.Key, DB: s.DB, Proto: s.Proto}}
	if run.OpenWith(rest.view, nil); isPaged {
		run.OpenWith(rest.view, &rest.emission)
	}
	object, err := rest.view.Load()
	if err == nil {
		run.Load(object, now, nil)
		err = rest.view.Check(run.Do(s.Op))
	}
	var ticket uint64
	if rest.copy = run.Opened(); err == nil && rest.emission.More() {
		if ticket = k.o.Transactions.KeepRest(rest); ticket == 0 {
			err = op.ErrOverloaded
		}
	}
	if ticket == 0 {
		rest.Close()
	}
	return pieces.Append(binary.BigEndian.AppendUint64(nil, ticket), run.Out), err
}

// replyPages is the rest of a long reply from an image. It implements op.Pages.
type replyPages struct {
	view     *replica.View
	copy     *collection.Copy
	emission op.Emission
}

func (p *replyPages) Next(context.Context) (page []byte, last bool, err error) {
	err = p.view.Check(collection.Try(func() { page = p.emission.Write(op.GrowPage(nil), p.copy, true) }))
	if last = err == nil && !p.emission.More(); last {
		p.Close()
	}
	return page, last, err
}

func (p *replyPages) Close() { p.view.Close() }
