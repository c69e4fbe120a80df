package migrate

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// mostPatched bounds the elements of a collection that is patched, because a patch keeps two hashes of each in memory.
const mostPatched = 4 << 20

// removers are the commands that remove elements by their texts.
var removers = map[rdb.Type]string{rdb.Hash: "HDEL", rdb.Set: "SREM", rdb.SortedSet: "ZREM"}

// amend is write for keys that have been copied before. Of a large hash, set or sorted set it writes only the elements
// that differ. Like write, it may be repeated after an error.
func amend(c *client.Conn, db int, values []value) error {
	var whole []value
	for _, v := range values {
		switch canPatch, err := v.canPatch(c, db); {
		case err != nil:
			return err
		case !canPatch:
			whole = append(whole, v)
		default:
			if err := v.patch(c); err != nil {
				return err
			}
		}
	}
	_, err := write(c, db, whole)
	return err
}

// canPatch reports whether a database has an earlier form of a large value. If so, it is selected.
func (v *value) canPatch(c *client.Conn, db int) (bool, error) {
	if !v.isLarge() || removers[v.kind] == "" || v.digest.elements > mostPatched {
		return false, nil
	}
	var commands client.Commands
	v.appendRead(commands.Begin("SELECT", 1).Int(int64(db)))
	replies, err := c.All(&commands)
	length := replies[1].Int // 0 for another type
	return 0 < length && length <= mostPatched, cmp.Or(err, replies[0].Err())
}

// patch adds the elements that a key lacks, and then removes those that it should not have.
func (v *value) patch(c *client.Conn) error {
	sumOf := func(e rdb.Element) uint64 {
		var d digest
		d.add(v.kind, e)
		return d.sum
	}
	const isWanted = 0          // takes the place of the sum once the value is known to have the element
	held := map[uint64]uint64{} // the sum of each element by the hash of its text
	scan := func(fn func(rdb.Element)) error { return scanElements(c, string(v.name), v.kind, fn) }
	if err := scan(func(e rdb.Element) { held[xxhash.Sum64(e.Text)] = sumOf(e) }); err != nil {
		return err
	}
	surplus := len(held)
	err := inBatches(c, v.each, v.appendBatch, func(e rdb.Element) bool {
		text := xxhash.Sum64(e.Text)
		sum := held[text]
		if sum != isWanted {
			surplus--
		}
		held[text] = isWanted
		return sum != sumOf(e)
	})
	if err == nil && surplus > 0 {
		err = inBatches(c, scan, v.appendRemoval, func(e rdb.Element) bool { return held[xxhash.Sum64(e.Text)] != isWanted })
	}
	if err != nil {
		return err
	}
	var commands client.Commands
	if v.appendDeadline(&commands); v.deadline == 0 {
		commands.Begin("PERSIST", 1).Arg(v.name)
	}
	return run(c, &commands)
}

func (v *value) appendRemoval(c *client.Commands, elements []rdb.Element) {
	c.Begin(removers[v.kind], 1+len(elements)).Arg(v.name)
	for _, e := range elements {
		c.Arg(e.Text)
	}
}
