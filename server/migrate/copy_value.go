package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/types/stream"
	"kvstore/resp/client"
	"kvstore/server/rdb"
)

var (
	errNoDatabase = errors.New("keys in a database that Redis lacks")
	errNoSloppy   = fmt.Errorf("%w, unless it has \"databases %d\"", errNoDatabase, sloppyDatabase+1)
	errLongDump   = errors.New("values above proto-max-bulk-len")
	errChanged    = errors.New("keys that hold another value after their copy")
	errUnassigned = errors.New(`streams with released or late entries, which become pending for the consumer "` + stream.Unassigned + `"`)
)

// dumped is a key as a tracker has read it. A key that cannot be read counts as missing.
type dumped struct {
	probe
	payload []byte // of DUMP; nil for a collection that is read in pages
	mark    streamMark

	isUnknown bool // the encoding of its DUMP is, so a snapshot with it cannot be read
}

// readSome reads the first of some keys.
func (t *tracker) readSome(db int, names [][]byte) ([]dumped, error) {
	if !t.dbs.has(db) {
		return missingKeys(names), nil
	}
	probes, err := choose(t.Conn, t.dbs.own(db), names[:min(len(names), verifyKeys)])
	if err != nil {
		return nil, err
	}
	var commands client.Commands
	for i := range probes {
		p := &probes[i]
		p.byLength = p.byLength && p.kind != rdb.Stream // only DUMP has all of a stream
		if p.byLength || t.dump == "" {
			commands.Begin("EXISTS", 1).Arg(p.name)
		} else {
			commands.Begin(t.dump, 1).Arg(p.name)
		}
		t.deadlines.appendRead(&commands, p.name)
	}
	replies, err := t.All(&commands)
	keys, width := make([]dumped, len(probes)), len(replies)/len(probes)
	var byType []*probe
	for i := 0; i < len(keys) && err == nil; i++ {
		if own := replies[width*i : width*(i+1)]; t.readsByType(probes[i], own) {
			keys[i].name, byType = probes[i].name, append(byType, &keys[i].probe)
			keys[i].deadline, _ = t.deadlines.decode(own[1:])
			keys[i].isUnknown = hasUnknownEncoding(own[0])
		} else {
			keys[i], err = t.decode(probes[i], own)
		}
	}
	if err == nil {
		err = typeReader{t.Conn, t.longest, t.items}.read(byType)
	}
	for i := 0; i < len(keys) && err == nil; i++ {
		keys[i].mark = markOf(&keys[i].value)
	}
	return keys, err
}

func (t *tracker) read(db int, names [][]byte) (keys []dumped, err error) {
	for len(keys) < len(names) && err == nil {
		var more []dumped
		more, err = t.readSome(db, names[len(keys):])
		keys = append(keys, more...)
	}
	return keys, err
}

// decode takes the replies about one key.
func (t *tracker) decode(p probe, replies []client.Reply) (d dumped, err error) {
	missing := dumped{probe: probe{value: value{name: p.name}}}
	deadline, exists := t.deadlines.decode(replies[1:])
	switch err := (client.Reply{Items: replies}).Err(); {
	case err != nil && t.cannotHold(p.name):
		return missing, nil
	case isRejection(err):
		missing.refused = err
		return missing, nil
	case err != nil || !exists:
		return missing, err
	}
	if d = missing; p.byLength {
		d.each = func(fn func(rdb.Element)) error { return scanElements(t.Conn, string(p.name), p.kind, fn) }
		err = d.each(func(e rdb.Element) { d.collect(p.kind, e) })
	} else if v, why := fromDump(p.name, replies[0], t.longest); why == nil {
		d.value, d.payload = v, replies[0].Text
	} else {
		d.refused = why
	}
	if d.exists() {
		d.deadline = deadline
	}
	return d, err
}

func (t *tracker) cannotHold(name []byte) bool { return t.isNode && len(name) > maxKey }

// readsByType reports whether the replies about a key do not suffice. DUMP of kvstore lacks a part of a stream, such as its released entries.
func (t *tracker) readsByType(p probe, replies []client.Reply) bool {
	switch dump := replies[0]; {
	case t.items == nil, p.byLength, readError(replies, false) != nil, t.cannotHold(p.name):
		return false
	case dump.Kind == '$':
		kind, known := rdb.TypeOf(dump.Text)
		return !known || t.isNode && kind == rdb.Stream
	default:
		return t.dump == "" || dump.Kind == '-'
	}
}

func missingKeys(names [][]byte) []dumped {
	keys := make([]dumped, len(names))
	for i, name := range names {
		keys[i].name = name
	}
	return keys
}

// lacking returns the names that have no key in a database.
func (t *tracker) lacking(db int, names [][]byte) (lacking [][]byte, failed error) {
	if !t.dbs.has(db) {
		return names, nil
	}
	var commands client.Commands
	for _, name := range names {
		commands.Begin("EXISTS", 1).Arg(name)
	}
	if err := t.use(db); err != nil {
		return nil, err
	}
	err := t.Exchange(&commands, func(i int, r client.Reply) {
		if r.Int != 1 {
			lacking = append(lacking, names[i])
		}
		if !t.cannotHold(names[i]) {
			failed = cmp.Or(failed, r.Err())
		}
	})
	return lacking, cmp.Or(err, failed)
}

// isRejection reports whether a server has refused a command for its arguments.
func isRejection(err error) bool {
	reply, _ := errors.AsType[client.Error](err)
	return reply.Code() == "ERR"
}

// restore writes keys to a database. It deletes those that the server refuses, and returns the reasons
// by name.
func (t *tracker) restore(db int, keys []dumped) (refused map[string]error, failed error) {
	if err := t.use(db); err != nil {
		return nil, err
	}
	refused = map[string]error{}
	note := func(d *dumped, err error) {
		if isRejection(err) {
			refused[string(d.name)] = fmt.Errorf("values of the type %s: %w", cmp.Or(collections[d.kind].name, wholeTypes[d.kind].name), err)
		} else {
			failed = cmp.Or(failed, err)
		}
	}
	var commands client.Commands
	var sent []*dumped
	for i := range keys {
		switch d := &keys[i]; {
		case !d.exists():
			commands.Begin("UNLINK", 1).Arg(d.name)
			sent = append(sent, d)
		case d.payload == nil:
			_, err := write(t.Conn, db, []value{d.value})
			note(d, err)
		case t.maxValue > 0 && len(d.payload) > t.maxValue:
			refused[string(d.name)] = errLongDump
		default:
			payload := d.payload
			if t.isRedis6 {
				payload = rdb.ForRedis6(payload)
			}
			commands.Begin("RESTORE", 5).Arg(d.name).Int(d.deadline).Arg(payload).Word("REPLACE").Word("ABSTTL")
			sent = append(sent, d)
		}
	}
	err := t.Exchange(&commands, func(i int, r client.Reply) { note(sent[i], r.Err()) })
	commands.Reset()
	for name := range refused {
		commands.Begin("UNLINK", 1).Word(name)
	}
	return refused, cmp.Or(failed, err, run(t.Conn, &commands))
}

// isCopyOf reports whether a key of Redis needs no write. A digest leaves out parts of a stream, such as the
// counts of deliveries, so a stream always needs one.
func (d *dumped) isCopyOf(want *dumped, tolerance int64) bool {
	return d.refused == nil && d.kind != rdb.Stream && d.digest == want.digest && isNear(d.deadline, want.deadline, tolerance)
}

// resembles reports whether two keys are equal, apart from what may have expired between their reads.
func (d *dumped) resembles(want *dumped, tolerance int64) (bool, error) {
	empty := lastingFor(max(d.digest.elements, want.digest.elements))
	a, aErr := d.lasting(empty)
	b, bErr := want.lasting(empty)
	sameEnd := !a.exists() || isNear(d.deadline, want.deadline, tolerance)
	return d.refused == nil && a == b && sameEnd, cmp.Or(aErr, bErr)
}

// lasting returns the digest of a key without what is about to expire.
func (d *dumped) lasting(l lasting) (digest, error) {
	switch {
	case d.hasExpired():
		return digest{}, nil
	case d.expiring:
		err := d.eachElement(l.add)
		return l.digest, err
	}
	return d.digest, nil
}

// lossOfStream returns what kvstore has changed in a value that it has handed out, or nil.
func (d *dumped) lossOfStream() (loss error) {
	if d.kind == rdb.Stream {
		_ = d.eachElement(func(e rdb.Element) { // the payload has been decoded before
			if stream.Kind(e.Text[0]) != stream.PendingItem {
				return
			}
			if item, _ := stream.DecodeItem(e.Text, e.Value); string(item.Consumer) == stream.Unassigned && (d.payload != nil || item.Active != stream.ReleasedItem) {
				loss = errUnassigned
			}
		})
	}
	return loss
}

func namesOf(keys []dumped) (names [][]byte) {
	for i := range keys {
		names = append(names, keys[i].name)
	}
	return names
}

// own returns the keys that belong to the shard of a tracker.
func (t *tracker) own(keys []dumped) []dumped {
	return slices.DeleteFunc(slices.Clone(keys), func(d dumped) bool { return !t.shard.has(d.name) })
}

func (t *tracker) ownNames(names [][]byte) [][]byte {
	return slices.DeleteFunc(slices.Clone(names), func(name []byte) bool { return !t.shard.has(name) })
}
