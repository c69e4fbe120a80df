package migrate

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// lastFieldDeadline is the latest deadline of a field in kvstore and Redis. Valkey allows later ones.
const lastFieldDeadline = 1<<46 - 1

// appendFields appends the commands that set fields, of which some have deadlines.
func (v *value) appendFields(c *client.Commands, fields []rdb.Element) {
	fields = slices.SortedStableFunc(slices.Values(fields), func(a, b rdb.Element) int { return cmp.Compare(a.Deadline, b.Deadline) })
	for len(fields) > 0 {
		n, deadline := 1, fields[0].Deadline
		for n < len(fields) && fields[n].Deadline == deadline {
			n++
		}
		if deadline == 0 {
			c.Begin("HSET", 1+2*n).Arg(v.name)
		} else {
			c.Begin("HSETEX", 5+2*n).Arg(v.name).Word("PXAT").Int(min(deadline, lastFieldDeadline)).Word("FIELDS").Int(int64(n))
		}
		for _, e := range fields[:n] {
			c.Arg(e.Text).Arg(e.Value)
		}
		fields = fields[n:]
	}
}

// eachElement calls fn for all elements of a collection.
func (v *value) eachElement(fn func(rdb.Element)) error {
	if v.isLarge() {
		return v.each(fn)
	}
	for _, e := range v.elements {
		fn(e)
	}
	return nil
}

// scanFields reads a hash in pages, with the deadlines of its fields if the server knows them.
func scanFields(c *client.Conn, name string, fn func(rdb.Element)) error {
	for cursor := "0"; ; {
		r, err := c.Do("HSCAN", name, cursor, "COUNT", strconv.Itoa(scanPageElements))
		if err != nil {
			return err
		}
		items := r.Item(1).Items
		var ask client.Commands
		ask.Begin("HPEXPIRETIME", 3+len(items)/2).Word(name).Word("FIELDS").Int(int64(len(items) / 2))
		for pair := range slices.Chunk(items, 2) {
			ask.Arg(pair[0].Text)
		}
		replies, err := c.All(&ask)
		if err = cmp.Or(err, passingError(replies)); err != nil {
			return err
		}
		for i := 0; i+1 < len(items); i += 2 {
			const missing = -2
			if deadline := replies[0].Item(i / 2).Int; deadline != missing {
				fn(rdb.Element{Text: items[i].Text, Value: items[i+1].Text, Deadline: max(deadline, 0)})
			}
		}
		if cursor = string(r.Item(0).Text); cursor == "0" {
			return nil
		}
	}
}

// passingError returns the error of the first reply, unless that says that the command is unknown or has no fields.
func passingError(replies []client.Reply) error {
	if len(replies) > 0 && replies[0].Kind == '-' && client.Error(replies[0].Text).Code() != "ERR" {
		return replies[0].Err()
	}
	return nil
}

// lasting is the digest of the fields that outlive a comparison, with their deadlines.
type lasting struct {
	digest
	until int64
}

// lastingFor returns an empty digest for a comparison of so many fields that begins now.
func lastingFor(fields int64) lasting {
	const least, fieldsPerMilli = 3 * time.Second, 20
	return lasting{until: time.Now().Add(least).UnixMilli() + fields/fieldsPerMilli}
}

func (l *lasting) add(e rdb.Element) {
	if e.Deadline == 0 || e.Deadline > l.until {
		l.digest.add(rdb.Hash, e)
	}
}

// differingHashes compares hashes with their deadlines. Fields that are about to expire do not count.
func differingHashes(c *client.Conn, values []value) (differ []value, failed error) {
	compare := func(v *value, empty lasting, read func(fn func(rdb.Element)) error) {
		want, got := empty, empty
		if failed = cmp.Or(failed, read(got.add), v.eachElement(want.add)); got != want && !v.hasExpired() {
			differ = append(differ, *v)
		}
	}
	var dumps client.Commands
	var small []*value
	for i := range values {
		if v := &values[i]; v.isLarge() {
			compare(v, lastingFor(v.digest.elements), func(fn func(rdb.Element)) error { return scanFields(c, string(v.name), fn) })
		} else {
			small = append(small, v)
			dumps.Begin("DUMP", 1).Arg(v.name)
		}
	}
	err := c.Exchange(&dumps, func(i int, r client.Reply) {
		compare(small[i], lastingFor(0), func(fn func(rdb.Element)) error {
			if r.Kind != '$' {
				return r.Err()
			}
			_, err := rdb.Decode(r.Text, math.MaxInt, fn)
			return err
		})
	})
	return differ, cmp.Or(err, failed)
}
