package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// schedule postpones the deadlines that could pass during a replay. Otherwise a key would expire before the
// command that extends it. They move to consecutive milliseconds from a horizon on, in their order. All later
// deadlines are written as they are. So even a replay that is killed keeps no key much beyond the horizon.
type schedule struct {
	past, horizon int64    // all deadlines up to past count as one
	seen          []uint64 // a bit for each millisecond from past on
	near          []int64  // sorted; near[i] is written as horizon+i
}

// scheduleRoom is how many milliseconds behind the horizon a schedule knows: 37 hours in 16 MiB.
const scheduleRoom = 1 << 27

func newSchedule(past, horizon int64) schedule {
	return schedule{past: past, horizon: horizon, seen: make([]uint64, (horizon-past+scheduleRoom)/64+1)}
}

// note takes a deadline of the file, and returns it.
func (s *schedule) note(deadline int64) int64 {
	if at := max(deadline, s.past) - s.past; at/64 < int64(len(s.seen)) {
		s.seen[at/64] |= 1 << (at % 64)
	}
	return deadline
}

// end returns the first time that stands for itself.
func (s *schedule) end() int64 { return s.horizon + int64(len(s.near)) }

// seal follows the last note. A deadline behind the horizon is postponed too if earlier ones take its place.
func (s *schedule) seal() error {
	for i, word := range s.seen {
		for ; word != 0; word &= word - 1 {
			if deadline := s.past + int64(64*i+bits.TrailingZeros64(word)); deadline < s.end() {
				s.near = append(s.near, deadline)
			}
		}
	}
	if s.seen = nil; len(s.near) > scheduleRoom {
		return errors.New("the file has too many different expiry times for a replay; import an RDB file")
	}
	return nil
}

func (s *schedule) postponed(deadline int64) int64 {
	if i, found := slices.BinarySearch(s.near, max(deadline, s.past)); found {
		return s.horizon + int64(i)
	}
	return deadline
}

func (s *schedule) original(written int64) int64 {
	if s.horizon <= written && written < s.end() {
		return s.near[written-s.horizon]
	}
	return written
}

// mapDeadlines replaces the deadlines of a value and of its fields. Those of a large hash change as it is read.
func (v *value) mapDeadlines(fn func(int64) int64) {
	change := func(deadline *int64) {
		if *deadline != 0 {
			*deadline = fn(*deadline)
		}
	}
	change(&v.deadline)
	for i := 0; v.expiring && i < len(v.elements); i++ {
		change(&v.elements[i].Deadline)
	}
	if each := v.each; v.expiring && each != nil {
		v.each = func(yield func(rdb.Element)) error {
			return each(func(e rdb.Element) {
				change(&e.Deadline)
				yield(e)
			})
		}
	}
}

// mapDeadlines replaces the deadlines that a command gives its key or fields.
func (c *command) mapDeadlines(fn func(int64) int64) {
	change := func(at int) {
		if deadline, err := strconv.ParseInt(string(c.args[at]), 10, 64); err == nil { // the target refuses others
			c.args[at] = strconv.AppendInt(nil, fn(deadline), 10)
		}
	}
	if c.deadline > 0 {
		change(c.deadline)
	}
	switch {
	case c.fieldDeadline == 0:
	case c.name != "restore":
		change(c.fieldDeadline)
	default:
		var fields []byte
		n := 0
		_, _ = rdb.Decode(c.args[c.fieldDeadline], math.MaxInt32, func(e rdb.Element) { // translateRestore has decoded it
			if e.Deadline != 0 {
				e.Deadline = fn(min(e.Deadline, lastFieldDeadline))
			}
			fields, n = rdb.Redis.AppendField(fields, e.Text, e.Value, e.Deadline), n+1
		})
		c.args[c.fieldDeadline] = rdb.Redis.Seal(append(rdb.Redis.BeginFields([]byte{byte(rdb.Redis.ExpiringHash())}, n), fields...))
	}
}

// postponement applies a schedule to one attempt of a replay, and takes it back.
type postponement struct {
	schedule
	due       time.Time // the attempt must end before it; zero if the file has no deadlines
	hasFields bool

	mu sync.Mutex
	// names has the hashes of the keys that may have a postponed deadline, each with the number of databases that are
	// done with it. Another key of the target can have the same deadline by chance.
	names map[uint64]uint8
}

var errOverdue = fmt.Errorf("the replay is so slow that keys could expire: %w", errNotNow)

// postpone reads all deadlines of the files, for an attempt that takes at most the allowed time.
func (in *input) postpone(s *session, allowed time.Duration) (*postponement, error) {
	const margin = 10 * time.Second // for the clocks of the nodes
	due := time.Now().Add(allowed)
	r, err := s.do("TIME")
	now := time.Now() // a user may lack the right
	if seconds, _ := strconv.ParseInt(string(r.Item(0).Text), 10, 64); err == nil {
		now = time.Unix(seconds, 0)
	}
	p := &postponement{schedule: newSchedule(now.Add(-margin).UnixMilli(), now.Add(allowed+margin).UnixMilli()), names: map[uint64]uint8{}}
	note := func(deadline int64) int64 {
		p.due = due
		return p.note(deadline)
	}
	failed := in.eachUnit(nil, func(unit []command) error {
		for _, c := range unit {
			p.hasFields = p.hasFields || c.fieldDeadline > 0
			c.mapDeadlines(note)
		}
		return context.Cause(s.ctx)
	})
	if failed != nil || in.base == nil {
		return p, cmp.Or(failed, p.seal())
	}
	err = in.base.batches(func(b batch) bool {
		for _, v := range b.values {
			if v.mapDeadlines(note); v.expiring {
				p.hasFields, failed = true, cmp.Or(failed, v.eachElement(func(rdb.Element) {}))
			}
		}
		return s.ctx.Err() == nil
	})
	return p, cmp.Or(err, failed, context.Cause(s.ctx), p.seal())
}

func (p *postponement) isOverdue() bool { return !p.due.IsZero() && time.Now().After(p.due) }

// of returns the function that postpones the deadlines of a key. Any goroutine may call both.
func (p *postponement) of(name []byte) func(int64) int64 {
	return func(deadline int64) int64 {
		later := p.postponed(deadline)
		if later != deadline {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.names[xxhash.Sum64(name)] = 0
		}
		return later
	}
}

// apply postpones the deadlines of a command, and follows those that it takes to another key.
func (p *postponement) apply(c *command) {
	if c.deadline > 0 || c.fieldDeadline > 0 {
		c.mapDeadlines(p.of(c.args[1]))
	}
	if c.reach == combines && len(p.names) > 0 {
		for _, k := range c.keys {
			p.names[xxhash.Sum64String(k.name)] = 0
		}
	}
}

// restore gives keys and fields their own deadlines. A restored deadline can look like a postponed one, so no
// key is read again after its write.
func (p *postponement) restore(s *session) (err error) {
	writer := s.target.session(s.ctx)
	defer writer.close()
	for _, db := range s.dbs.all() {
		if err != nil || len(p.names) == 0 {
			break
		}
		err = s.eachPage(db, func(c *client.Conn, keys [][]byte) error {
			keys = slices.DeleteFunc(keys, func(k []byte) bool {
				done, has := p.names[xxhash.Sum64(k)]
				return !has || int(done) > db
			})
			var writes client.Commands
			if err := p.appendOriginals(writes.Begin("SELECT", 1).Int(int64(db)), c, keys); err != nil {
				return err
			}
			for _, k := range keys {
				p.names[xxhash.Sum64(k)] = uint8(db + 1)
			}
			if err := writer.retry(func(c *client.Conn) error { return run(c, &writes) }); err != nil {
				return errors.New(err.Error()) // not wrapped: the page must not be repeated
			}
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("keys that expire before %s can stay until then: %w", time.UnixMilli(p.end()).Format(time.DateTime), err)
	}
	return nil
}

// appendOriginals reads the deadlines of keys, and appends the commands that restore the postponed ones.
func (p *postponement) appendOriginals(writes *client.Commands, c *client.Conn, keys [][]byte) error {
	var reads client.Commands
	for _, k := range keys {
		reads.Begin("PEXPIRETIME", 1).Arg(k).Begin("TYPE", 1).Arg(k)
	}
	replies, err := c.All(&reads)
	err = cmp.Or(err, client.Reply{Items: replies}.Err())
	for i := 0; i < len(keys) && err == nil; i++ {
		if written := replies[2*i].Int; p.original(written) != written {
			writes.Begin("PEXPIREAT", 2).Arg(keys[i]).Int(p.original(written))
		}
		if p.hasFields && string(replies[2*i+1].Text) == collections[rdb.Hash].name {
			err = scanElements(c, string(keys[i]), rdb.Hash, func(e rdb.Element) {
				if own := p.original(e.Deadline); own != e.Deadline {
					writes.Begin("HPEXPIREAT", 5).Arg(keys[i]).Int(own).Word("FIELDS").Int(1).Arg(e.Text)
				}
			})
		}
	}
	return err
}
