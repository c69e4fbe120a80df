package migrate

import (
	"cmp"
	"math"
	"slices"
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
			compare(v, lastingFor(v.digest.elements), func(fn func(rdb.Element)) error { return scanElements(c, string(v.name), rdb.Hash, fn) })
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
