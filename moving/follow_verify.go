package moving

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"time"

	"kvstore/cluster/ring"
	"kvstore/moving/client"
	"kvstore/server/rdb"
)

const (
	// verifyKeys and verifyBytes bound a transaction at the source, which blocks its other clients.
	verifyKeys  = 500
	verifyBytes = 4 << 20
	// largeKey is the memory above which DUMP would block the source for too long.
	largeKey = 64 << 20
)

// atSource runs fn with a connection to the master.
func (a *applier) atSource(fn func(c *client.Conn) error) (err error) {
	if a.origin == nil {
		if a.origin, err = a.from.dial(a.ctx, a.shard); err != nil {
			return err
		}
		r, _ := a.origin.Do("COMMAND", "INFO", "pexpiretime") // fn meets an error of the link too
		a.noExpiry = r.Item(0).Kind != '*'
	}
	if err = fn(a.origin); err != nil { // the master may have changed
		a.origin.Close()
		a.origin = nil
	}
	return err
}

// verifySome verifies a batch of the keys in doubt.
func (a *applier) verifySome() error {
	if err := a.verifier.whole(); err != nil {
		return err
	}
	if err := a.verifyAll(firstKeys(a.suspect)); err != nil {
		return err
	}
	if len(a.touched) > manyTouched {
		if err := a.verifyAll(firstKeys(a.touched)); err != nil {
			return err
		}
	}
	return a.continuePass()
}

func firstKeys(set keySet) iter.Seq[key] {
	return func(yield func(key) bool) {
		n := 0
		for k := range set {
			if n++; n > batchKeys || !yield(k) {
				return
			}
		}
	}
}

// continuePass verifies the next page of keys.
func (a *applier) continuePass() (err error) {
	p := &a.pass
	if !p.begun {
		return a.atSource(func(c *client.Conn) error {
			dbs, keys, err := usedDatabases(c)
			*p = pass{begun: err == nil, cursor: "0", total: keys}
			for _, db := range dbs {
				p.steps = append(p.steps, passStep{db: db})
			}
			for db := range databases {
				p.steps = append(p.steps, passStep{db, true})
			}
			return err
		})
	}
	for keys := [][]byte(nil); !p.done && len(keys) == 0; {
		step, next, at := p.steps[0], "", a.atSource
		if step.ofTarget {
			at = a.writer.once
		}
		if err := at(func(c *client.Conn) (err error) {
			keys, next, err = scanPage(c, step.db, p.cursor)
			return err
		}); err != nil {
			return err
		}
		own := slices.DeleteFunc(slices.Clone(keys), func(name []byte) bool { return !a.from.shards[a.shard].has(name) })
		if len(own) < len(keys) && !step.ofTarget {
			return errSlotsMove
		}
		if err := a.verify(step.db, own); err != nil || !p.begun { // the stream may have begun a new pass
			return err
		}
		if !step.ofTarget {
			p.keys += int64(len(own))
		}
		if p.cursor = next; next == "0" {
			p.steps = p.steps[1:]
			p.done = len(p.steps) == 0
		}
	}
	return nil
}

func (a *applier) verifyAll(keys iter.Seq[key]) error {
	names := map[int][][]byte{}
	for k := range keys {
		names[k.db] = append(names[k.db], []byte(k.name))
	}
	for _, db := range slices.Sorted(maps.Keys(names)) {
		if err := a.verify(db, names[db]); err != nil {
			return err
		}
	}
	return nil
}

// probe is a key of the source at an offset.
type probe struct {
	value
	byLength bool // it is too large for DUMP: value has only type, length and deadline
	refused  error
	offset   int64
}

// verify makes keys of the target equal to those of the source. The stream is applied meanwhile.
func (a *applier) verify(db int, names [][]byte) error {
	if a.from.clustered {
		slices.SortFunc(names, func(a, b []byte) int { return cmp.Compare(ring.SlotOf(a), ring.SlotOf(b)) })
	}
	for len(names) > 0 {
		var probes []probe
		err := a.atSource(func(c *client.Conn) (err error) {
			if probes, err = choose(c, db, names[:min(len(names), verifyKeys)]); err != nil {
				return err
			}
			return a.read(c, probes)
		})
		names = names[len(probes):]
		for err == nil && len(probes) > 0 {
			n := 1
			for n < len(probes) && probes[n].offset == probes[0].offset {
				n++
			}
			if err = a.reach(probes[0].offset); err == nil {
				err = a.equalize(db, probes[:n])
			}
			probes = probes[n:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// choose selects a database, and returns probes for as many keys as one transaction may read.
func choose(c *client.Conn, db int, names [][]byte) (probes []probe, err error) {
	var commands client.Commands
	commands.Begin("SELECT", 1).Int(int64(db))
	for _, name := range names {
		commands.Begin("MEMORY", 2).Word("USAGE").Arg(name) // a source without it has only small keys
	}
	sizes, err := c.All(&commands)
	if err = cmp.Or(err, sizes[0].Err()); err != nil {
		return nil, err
	}
	for total := int64(0); len(probes) < len(names) && total < verifyBytes; {
		p, size := probe{value: value{name: names[len(probes)]}}, sizes[1+len(probes)].Int
		if size > largeKey {
			if p.kind, err = collectionType(c, p.name); err != nil {
				return nil, err
			}
			p.byLength = p.kind != rdb.String
		}
		probes, total = append(probes, p), total+size
	}
	return probes, nil
}

// collectionType returns the type of a collection, and String for any other key.
func collectionType(c *client.Conn, name []byte) (rdb.Type, error) {
	r, err := c.Do("TYPE", string(name))
	for kind, of := range collections {
		if of.name == string(r.Text) {
			return kind, nil
		}
	}
	return rdb.String, err
}

// read fills in probes. Each transaction also returns the offset to which its values belong. A
// cluster takes one for each slot.
func (a *applier) read(c *client.Conn, probes []probe) error {
	var commands client.Commands
	var groups [][]probe
	for rest := probes; len(rest) > 0; {
		n := 1
		for n < len(rest) && (!a.from.clustered || ring.SlotOf(rest[n].name) == ring.SlotOf(rest[0].name)) {
			n++
		}
		a.appendReads(&commands, rest[:n])
		groups, rest = append(groups, rest[:n]), rest[n:]
	}
	var results []client.Reply
	var failed error
	err := c.Exchange(&commands, func(_ int, r client.Reply) {
		if r.Kind == '*' {
			results = append(results, r)
		} else {
			failed = cmp.Or(failed, r.Err())
		}
	})
	if err = cmp.Or(err, failed); err == nil && len(results) != len(groups) {
		err = errors.New("the source has not run a transaction")
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		err = a.decode(groups[i], results[i])
	}
	return err
}

func (a *applier) appendReads(commands *client.Commands, probes []probe) {
	commands.Begin("MULTI", 0)
	for _, p := range probes {
		if p.byLength {
			commands.Begin(collections[p.kind].length, 1).Arg(p.name)
		} else {
			commands.Begin("DUMP", 1).Arg(p.name)
		}
		if a.noExpiry {
			commands.Begin("PTTL", 1).Arg(p.name).Begin("TIME", 0)
		} else {
			commands.Begin("PEXPIRETIME", 1).Arg(p.name)
		}
	}
	if a.log != nil {
		commands.Begin("INFO", 1).Word("replication")
	}
	commands.Begin("EXEC", 0)
}

// offsetOf returns the offset in a reply of INFO replication, if it belongs to the stream of the spool.
func (a *applier) offsetOf(r client.Reply) (int64, error) {
	info := r.Fields()
	if p, _ := a.spool.state(); r.Err() != nil || info["master_replid"] != p.ID || info["role"] != "master" {
		return 0, cmp.Or(r.Err(), errors.New("the source has another history than the stream, as after a failover"))
	}
	return strconv.ParseInt(info["master_repl_offset"], 10, 64)
}

func (a *applier) decode(probes []probe, result client.Reply) (err error) {
	offset, width := int64(0), 2
	if a.noExpiry {
		width++
	}
	if a.log != nil {
		if offset, err = a.offsetOf(result.Item(width * len(probes))); err != nil {
			return err
		}
	}
	for i := range probes {
		p, content, deadline := &probes[i], result.Item(width*i), result.Item(width*i+1)
		if p.offset = offset; p.byLength {
			p.digest.elements = content.Int
		} else if p.value, err = fromDump(p.name, content, a.to.maxValue); content.Kind == '$' && isRefusal(err) {
			p.value, p.refused = value{name: p.name}, err
		} else if err != nil {
			return fatal{fmt.Errorf("read %q from the source: %w", p.name, err)}
		}
		if p.deadline = max(deadline.Int, 0); a.noExpiry && deadline.Int >= 0 {
			now := result.Item(width*i + 2)
			seconds, _ := strconv.ParseInt(string(now.Item(0).Text), 10, 64)
			micros, _ := strconv.ParseInt(string(now.Item(1).Text), 10, 64)
			p.deadline += 1000*seconds + micros/1000
		}
		if err := deadline.Err(); err != nil {
			return err
		}
	}
	return nil
}

// equalize compares keys at the offset that the target has reached, and writes those that differ.
func (a *applier) equalize(db int, probes []probe) error {
	if time.Now().Before(a.calm) {
		return errors.New("a write has just failed, and may still take effect")
	}
	var values []value
	for _, p := range probes {
		k := key{db, string(p.name)}
		if p.deadline != 0 || p.expiring {
			a.expires(k.name)
		}
		switch {
		case db >= databases, len(p.name) > maxKey:
		case p.byLength:
			if err := a.compareLength(k, p.value); err != nil {
				return err
			}
		default:
			values = append(values, p.value)
		}
	}
	if err := a.repair(db, values); err != nil {
		return err
	}
	for _, p := range probes {
		k := key{db, string(p.name)}
		if db >= databases && p.exists() {
			p.refused = errDatabase
		}
		if !p.byLength || p.refused != nil {
			a.clear(k)
		}
		if p.refused != nil {
			a.refused[k] = p.refused
		}
	}
	return nil
}

// repair writes the values that the target does not hold.
func (a *applier) repair(db int, values []value) error {
	if len(values) == 0 {
		return nil
	}
	how := comparison{}
	if a.noExpiry {
		how.tolerance = 50 // between PTTL and TIME
	}
	var differ []value
	err := a.verifier.once(func(c *client.Conn) (err error) {
		if differ, err = how.differing(c, db, values); err != nil || len(differ) == 0 {
			return err
		}
		a.repaired += int64(len(differ))
		differ, err = write(c, db, differ)
		return err
	})
	for _, v := range differ {
		a.suspect[key{db, string(v.name)}] = struct{}{}
		a.stayCalm(a.to.settle)
	}
	return err
}

// compareLength leaves a large key to the pause, unless its length and deadline suffice.
func (a *applier) compareLength(k key, v value) error {
	return a.verifier.once(func(c *client.Conn) error {
		var commands client.Commands
		v.appendRead(commands.Begin("SELECT", 1).Int(int64(k.db)))
		replies, err := c.All(commands.Begin("PEXPIRETIME", 1).Arg(v.name))
		if err != nil {
			return err
		}
		if a.isDoubted(k) || replies[1].Int != v.digest.elements || max(replies[2].Int, 0) != v.deadline {
			a.large[k] = struct{}{}
		}
		delete(a.suspect, k)
		delete(a.touched, k)
		return nil
	})
}

// verifyLarge compares a large key by a scan. The source must not take writes.
func (a *applier) verifyLarge(k key) error {
	return a.atSource(func(c *client.Conn) error {
		probes, err := choose(c, k.db, [][]byte{[]byte(k.name)})
		if err == nil {
			err = a.read(c, probes)
		}
		if err != nil {
			return err
		}
		if !probes[0].byLength {
			return a.equalize(k.db, probes)
		}
		v, kind := value{name: probes[0].name, deadline: probes[0].deadline}, probes[0].kind
		v.each = func(fn func(rdb.Element)) error { return scanElements(c, k.name, kind, fn) }
		if a.refused[k] != nil {
			v = value{name: v.name}
		} else if err := v.each(func(e rdb.Element) { v.collect(kind, e) }); err != nil {
			return err
		}
		if err := a.repair(k.db, []value{v}); err != nil {
			return err
		}
		delete(a.large, k)
		return nil
	})
}

// scanPageElements is the number of elements that a scan of a collection asks for at once.
const scanPageElements = 1000

// scanElements reads a collection in pages. An element of a hash or set can come twice.
func scanElements(c *client.Conn, name string, kind rdb.Type, fn func(rdb.Element)) error {
	const page = scanPageElements
	if kind == rdb.Stream {
		return dumpedItems(c, name, fn)
	}
	if kind == rdb.Hash {
		return scanFields(c, name, fn)
	}
	add := pairUp(kind, fn)
	for cursor, n := "0", 0; ; {
		args := []string{collections[kind].scan, name, cursor, "COUNT", strconv.Itoa(page)}
		if kind == rdb.List {
			args = []string{"LRANGE", name, strconv.Itoa(n), strconv.Itoa(n + page - 1)}
		}
		r, err := c.Do(args...)
		if kind != rdb.List {
			cursor, r = string(r.Item(0).Text), r.Item(1)
		}
		for _, item := range r.Items {
			add(item.Text)
		}
		if n += len(r.Items); err != nil || cursor == "0" && (kind != rdb.List || len(r.Items) < page) {
			return err
		}
	}
}
