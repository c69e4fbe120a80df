package migrate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// The bounds of a batch. A collection within them is written by one command, and read by DUMP.
const (
	batchKeys     = 2000
	batchElements = 20_000
	batchBytes    = 4 << 20
)

// key is a key of a database.
type key struct {
	db   int
	name string
}

func (k key) String() string {
	if k.db == 0 {
		return fmt.Sprintf("%.80q", k.name)
	}
	return fmt.Sprintf("%.80q in database %d", k.name, k.db)
}

// digest stands for a value in comparisons. The zero digest is that of a missing key.
type digest struct {
	kind     rdb.Type
	elements int64
	bytes    int64
	sum      uint64
}

// add counts an element. Only the order of a list matters.
func (d *digest) add(kind rdb.Type, e rdb.Element) {
	if kind == rdb.Stream {
		d.addItem(e)
		return
	}
	h := xxhash.Sum64(e.Text)
	switch kind {
	case rdb.List:
		h = mix(h, uint64(d.elements))
	case rdb.Hash:
		h = mix(h, xxhash.Sum64(e.Value)+uint64(min(e.Deadline, lastFieldDeadline)))
	case rdb.Filter:
		h = mix(h, sumOfPiece(e))
	case rdb.SortedSet:
		h = mix(h, math.Float64bits(e.Score+0)) // compact encodings drop the sign of zero
	}
	d.kind, d.sum = kind, d.sum+h
	d.elements++
	d.bytes += int64(len(e.Text) + len(e.Value))
}

func mix(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a^0x9e3779b97f4a7c15, b*0xff51afd7ed558ccd^0xc4ceb9fe1a85ec53)
	return hi ^ lo
}

func (d digest) exists() bool { return d.elements > 0 || d.kind == rdb.Stream }

// isLarge reports whether a collection exceeds a batch.
func (d digest) isLarge() bool {
	return (d.elements > batchElements || d.bytes > batchBytes) && !isWhole(d.kind)
}

// value is what a key of the source holds.
type value struct {
	name     []byte
	deadline int64
	digest
	text     []byte // of one of wholeTypes
	expiring bool   // some fields have deadlines
	loss     error  // what kvstore does not keep of it
	// A collection has either elements, or each, which reads them again at every call.
	elements []rdb.Element
	each     func(fn func(rdb.Element)) error
}

// collect adds an element. It keeps none of a large collection.
func (v *value) collect(kind rdb.Type, e rdb.Element) {
	if v.expiring = v.expiring || e.Deadline != 0; v.loss == nil {
		v.loss = lossOf(e)
	}
	switch v.add(kind, e); {
	case isWhole(kind):
		v.text = e.Text
	case v.isLarge():
		v.elements = nil
	default:
		v.elements = append(v.elements, e)
	}
}

// fromDump decodes the reply of DUMP.
func fromDump(name []byte, r client.Reply, maxValue int) (v value, err error) {
	if v.name = name; r.Kind != '$' {
		return v, r.Err()
	}
	kind, _ := rdb.TypeOf(r.Text)
	each := func(fn func(rdb.Element)) error {
		_, err := rdb.Decode(r.Text, math.MaxInt, fn)
		return err
	}
	var seen inspection
	if err = each(func(e rdb.Element) { v.collect(kind, e); seen.look(e) }); v.isLarge() {
		v.each = each
	}
	return v, cmp.Or(err, seen.refusal(rdb.Record{Key: name, Type: kind}, limits{maxValue: maxValue}))
}

// appendWrite appends the commands that make a key hold a value that is not large.
func (v *value) appendWrite(c *client.Commands) {
	switch {
	case !v.exists():
		c.Begin("DEL", 1).Arg(v.name)
	case v.kind != rdb.String:
		c.Begin("DEL", 1).Arg(v.name)
		if of, ok := wholeTypes[v.kind]; ok {
			c.Begin(of.write, 3).Arg(v.name).Word(of.place).Arg(v.text)
		} else {
			v.appendElements(c, v.elements)
		}
		v.appendDeadline(c)
	case v.deadline == 0:
		c.Begin("SET", 2).Arg(v.name).Arg(v.text)
	default:
		c.Begin("SET", 4).Arg(v.name).Arg(v.text).Word("PXAT").Int(v.deadline)
	}
}

func (v *value) appendDeadline(c *client.Commands) {
	if v.deadline != 0 {
		c.Begin("PEXPIREAT", 2).Arg(v.name).Int(v.deadline)
	}
}

// whole names the commands of a type whose value is one text. The arguments of write are key, place and text.
type whole struct{ name, read, write, place string }

var wholeTypes = map[rdb.Type]whole{
	rdb.String: {name: "string", read: "GET"},
	rdb.JSON:   {"json", "JSON.GET", "JSON.SET", "$"},
}

func isWhole(kind rdb.Type) bool { return kind == rdb.String || wholeTypes[kind].name != "" }

// collection names the commands of a type of collection.
type collection struct {
	name, add, length, scan string
	readAll                 []string // the command, and what follows the key
	width                   int      // arguments of an element
}

var collections = map[rdb.Type]collection{
	rdb.List:      {"list", "RPUSH", "LLEN", "", []string{"LRANGE", "0", "-1"}, 1},
	rdb.Set:       {"set", "SADD", "SCARD", "SSCAN", []string{"SMEMBERS"}, 1},
	rdb.Hash:      {"hash", "HSET", "HLEN", "HSCAN", []string{"HGETALL"}, 2},
	rdb.SortedSet: {"zset", "ZADD", "ZCARD", "ZSCAN", []string{"ZRANGE", "0", "-1", "WITHSCORES"}, 2},
	rdb.Stream:    {"stream", "XIMPORT", "XLEN", "", []string{"XEXPORT"}, 2},
	rdb.Filter:    {"bloom", "BF.LOADCHUNK", "BF.CARD", "", []string{"DUMP"}, 2},
}

func (v *value) appendElements(c *client.Commands, elements []rdb.Element) {
	if v.expiring {
		v.appendFields(c, elements)
		return
	}
	if v.kind == rdb.Filter {
		v.appendPieces(c, elements)
		return
	}
	of := collections[v.kind]
	c.Begin(of.add, 1+of.width*len(elements)).Arg(v.name)
	for _, e := range elements {
		if v.kind == rdb.SortedSet {
			var room [32]byte
			c.Arg(strconv.AppendFloat(room[:0], e.Score, 'g', -1, 64))
		}
		if c.Arg(e.Text); v.kind == rdb.Hash || v.kind == rdb.Stream {
			c.Arg(e.Value)
		}
	}
}

// inBatches sends the commands that appendBatch makes of the chosen elements of a collection.
func inBatches(c *client.Conn, each func(func(rdb.Element)) error, appendBatch func(*client.Commands, []rdb.Element), isChosen func(rdb.Element) bool) (failed error) {
	var commands client.Commands
	var batch []rdb.Element
	size := 0
	flush := func() {
		appendBatch(&commands, batch)
		failed = run(c, &commands)
		commands.Reset()
		batch, size = batch[:0], 0
	}
	err := each(func(e rdb.Element) {
		if failed != nil || !isChosen(e) {
			return
		}
		if batch, size = append(batch, e), size+len(e.Text)+len(e.Value); len(batch) == batchElements || size > batchBytes {
			flush()
		}
	})
	if err == nil && len(batch) > 0 {
		flush()
	}
	return cmp.Or(failed, err)
}

// writeLarge writes a large collection batch by batch.
func (v *value) writeLarge(c *client.Conn, db int) error {
	var commands client.Commands
	if err := run(c, commands.Begin("SELECT", 1).Int(int64(db)).Begin("DEL", 1).Arg(v.name)); err != nil {
		return err
	}
	return inBatches(c, v.each, v.appendBatch, func(rdb.Element) bool { return true })
}

// appendBatch appends some elements of a large collection. A write that ends early must not leave its key without a
// deadline.
func (v *value) appendBatch(c *client.Commands, elements []rdb.Element) {
	v.appendElements(c, elements)
	v.appendDeadline(c)
}

// write writes values to a database. It returns those that it must write again, and why.
func write(c *client.Conn, db int, values []value) (failed []value, err error) {
	commands := client.Commands{Bytes: make([]byte, 0, 64*len(values))}
	commands.Begin("SELECT", 1).Int(int64(db))
	owners := make([]int32, 1, 1+len(values))
	for i := range values {
		if !values[i].isLarge() {
			values[i].appendWrite(&commands)
		}
		for len(owners) < commands.N {
			owners = append(owners, int32(i))
		}
	}
	last := int32(-1)
	fail := func(i int32, why error) {
		if i != last {
			failed, last = append(failed, values[i]), i
		}
		if err == nil || passes(err) && !isUncertain(err) || !passes(why) {
			err = fmt.Errorf("write %s: %w", key{db, string(values[i].name)}, why)
		}
	}
	if lost := c.Exchange(&commands, func(i int, r client.Reply) {
		if r.Kind == '-' {
			fail(owners[i], r.Err())
		}
	}); lost != nil {
		return values, lost
	}
	for i := range values {
		if !values[i].isLarge() {
			continue
		}
		if err != nil {
			failed = append(failed, values[i])
		} else if why := values[i].writeLarge(c, db); why != nil {
			fail(int32(i), why)
		}
	}
	return failed, err
}

// put writes values, and writes those again that fail for a passing reason.
func (s *session) put(db int, values []value) error {
	if len(values) == 0 {
		return nil
	}
	return s.retry(func(c *client.Conn) (err error) {
		values, err = write(c, db, values)
		return err
	})
}

// pairUp makes elements of the items that a server lists for a collection.
func pairUp(kind rdb.Type, fn func(rdb.Element)) func(item []byte) {
	var e rdb.Element
	second, width := false, collections[kind].width
	return func(item []byte) {
		switch {
		case !second:
			e = rdb.Element{Text: item}
		case kind == rdb.Hash, kind == rdb.Stream:
			e.Value = item
		default:
			e.Score, _ = strconv.ParseFloat(string(item), 64) // a wrong one makes the digest differ
		}
		if second = !second && width == 2; !second {
			fn(e)
		}
	}
}

// appendRead appends the command that returns a value of the same type.
func (v *value) appendRead(c *client.Commands) {
	switch of := collections[v.kind]; {
	case !v.exists():
		c.Begin("EXISTS", 1).Arg(v.name)
	case isWhole(v.kind):
		c.Begin(wholeTypes[v.kind].read, 1).Arg(v.name)
	default:
		c.Begin(of.length, 1).Arg(v.name)
	}
}

// comparison says how values are compared with the keys of the target.
type comparison struct {
	tolerance int64 // of deadlines, in milliseconds
	justSet   bool  // SET has just removed the deadlines of strings that have none
}

// differing returns the values that a database does not hold.
func (how comparison) differing(c *client.Conn, db int, values []value) (differ []value, failed error) {
	type found struct {
		same, sameType, missing bool
		deadline                int64
	}
	asksDeadline := func(v *value) bool { return !how.justSet || v.kind != rdb.String || v.deadline != 0 }
	commands := client.Commands{Bytes: make([]byte, 0, 48*len(values))}
	commands.Begin("SELECT", 1).Int(int64(db))
	for i := range values {
		if values[i].appendRead(&commands); asksDeadline(&values[i]) {
			commands.Begin("PEXPIRETIME", 1).Arg(values[i].name)
		}
	}
	results, at, second := make([]found, len(values)), 0, false
	err := c.Exchange(&commands, func(n int, r client.Reply) {
		if err := r.Err(); err != nil && !isWrongType(err) {
			failed = cmp.Or(failed, err)
		}
		if n == 0 {
			return
		}
		switch v, f := &values[at], &results[at]; {
		case second:
			f.deadline, f.missing = max(r.Int, 0), r.Int == -2
		case r.Kind == '$':
			f.same = v.exists() && isWhole(v.kind) && bytes.Equal(r.Text, v.text)
		default:
			f.sameType = r.Kind == ':'
			f.same = f.sameType && (r.Int == v.digest.elements || v.kind == rdb.Filter) // no command counts its pieces
		}
		if second = !second && asksDeadline(&values[at]); !second {
			at++
		}
	})
	if err = cmp.Or(err, failed); err != nil {
		return nil, err
	}
	var candidates []value // collections of the right length
	var hashes []value     // whose fields may have deadlines on either side
	for i, f := range results {
		v := &values[i]
		near := isNear(f.deadline, v.deadline, how.tolerance)
		switch {
		case v.hasExpired() && (f.missing || near), !v.exists() && isPast(f.deadline):
		case v.expiring && (f.missing || near && f.sameType):
			hashes = append(hashes, *v)
		case !f.same || !near:
			differ = append(differ, *v)
		case v.kind == rdb.Hash && !how.justSet:
			hashes = append(hashes, *v)
		case v.exists() && !isWhole(v.kind):
			candidates = append(candidates, *v)
		}
	}
	more, err := differingElements(c, candidates)
	if err != nil {
		return nil, err
	}
	hashes, err = differingHashes(c, hashes)
	return slices.Concat(differ, more, hashes), err
}

func isWrongType(err error) bool {
	reply, _ := errors.AsType[client.Error](err)
	return reply.Code() == "WRONGTYPE"
}

// differingElements compares collections whose lengths are right.
func differingElements(c *client.Conn, values []value) (differ []value, failed error) {
	var commands client.Commands
	var small []*value
	note := func(v *value, d digest) {
		if d != v.digest && !v.hasExpired() {
			differ = append(differ, *v)
		}
	}
	for i := range values {
		v, read := &values[i], collections[values[i].kind].readAll
		if !v.isLarge() {
			small = append(small, v)
			commands.Begin(read[0], len(read)).Arg(v.name)
			for _, word := range read[1:] {
				commands.Word(word)
			}
			continue
		}
		var d digest
		if err := v.readLarge(c, func(e rdb.Element) { d.add(v.kind, e) }); err != nil {
			return nil, err
		}
		note(v, d)
	}
	err := c.Exchange(&commands, func(i int, r client.Reply) {
		var d digest
		eachIn(small[i].kind, r, func(e rdb.Element) { d.add(small[i].kind, e) })
		note(small[i], d)
		failed = cmp.Or(failed, r.Err())
	})
	return differ, cmp.Or(err, failed)
}

// readLarge calls fn for the elements that the target has under the name of a large value.
func (v *value) readLarge(c *client.Conn, fn func(rdb.Element)) error {
	if v.kind == rdb.Filter {
		return scanPieces(c, v.name, fn)
	}
	read := collections[v.kind].readAll
	return c.Each(pairUp(v.kind, fn), append([]string{read[0], string(v.name)}, read[1:]...)...)
}

// eachIn calls fn for the elements in a reply to collection.readAll.
func eachIn(kind rdb.Type, r client.Reply, fn func(rdb.Element)) {
	if kind == rdb.Filter {
		dumpedPieces(r, fn)
		return
	}
	add := pairUp(kind, fn)
	for _, item := range r.Items {
		add(item.Text)
	}
}

func (v *value) hasExpired() bool { return isPast(v.deadline) }

// isPast reports whether a deadline may have passed at a node whose clock is ahead of this machine's.
func isPast(deadline int64) bool {
	const skew = 500 // that nodes allow each other, in milliseconds
	return deadline != 0 && deadline <= time.Now().UnixMilli()+skew
}
