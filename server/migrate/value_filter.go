package migrate

import (
	"math"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/types/bloom"
	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// A Bloom filter is a collection of the pieces of its dump; see rdb.Filter.

func (v *value) appendPieces(c *client.Commands, pieces []rdb.Element) {
	for _, e := range pieces {
		c.Begin(collections[rdb.Filter].add, 3).Arg(v.name).Arg(e.Text).Arg(e.Value)
	}
}

// sumOfPiece encodes a header anew, because the last digit of its logarithms depends on the machine.
func sumOfPiece(e rdb.Element) uint64 {
	if string(e.Text) == "1" {
		h, _ := bloom.DecodeHeader(e.Value) // a wrong one makes the digest differ
		return xxhash.Sum64(h.Append(nil))
	}
	return xxhash.Sum64(e.Value)
}

// dumpedPieces calls fn for the pieces in a reply of DUMP.
func dumpedPieces(r client.Reply, fn func(rdb.Element)) {
	_, _ = rdb.Decode(r.Text, math.MaxInt, fn) // a missing key has none
}

// scanPieces calls fn for the pieces of a filter in kvstore. A missing key has none.
func scanPieces(c *client.Conn, name []byte, fn func(rdb.Element)) error {
	for cursor := "0"; ; {
		r, err := c.Do("BF.SCANDUMP", string(name), cursor)
		if isRejection(err) {
			return nil
		}
		if cursor = strconv.FormatInt(r.Item(0).Int, 10); err != nil || cursor == "0" {
			return err
		}
		fn(rdb.Element{Text: []byte(cursor), Value: r.Item(1).Text})
	}
}
