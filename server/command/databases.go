package command

import (
	"cmp"
	"context"
	"math"

	"kvstore/cluster/keyspace"
	"kvstore/resp"
	"kvstore/storage/key"
)

// databases returns how many databases are configured.
func (e *Env) databases() int { return cmp.Or(e.Databases, key.FirstDatabases) }

// database returns the byte of the database that a client names by its number; see package key. text is the error, or "".
func (e *Env) database(number int64) (db uint8, text string) {
	if number < 0 || number >= int64(e.databases()) && number != key.SloppyNumber {
		return 0, resp.ErrTextDBIndex
	}
	return key.DatabaseByte(int(number)), ""
}

// parseDB is database for an argument. Like Redis, it has a different error for numbers that need more than 32 bits.
func (e *Env) parseDB(arg []byte) (db uint8, text string) {
	n, ok := resp.ParseInt64(arg)
	switch {
	case !ok:
		return 0, resp.ErrTextNotInteger
	case n < math.MinInt32 || n > math.MaxInt32:
		return 0, "ERR value is out of range, value must between -2147483648 and 2147483647"
	}
	return e.database(n)
}

// databasesWithData returns the databases that may have keys: those that a client can select, and those that a higher
// setting has left behind and INFO shows.
func (c *Ctx) databasesWithData(ctx context.Context, q keyspace.Query) (dbs []uint8) {
	ctx, cancel := context.WithTimeout(ctx, exportSilence)
	defer cancel()
	counts, _ := c.Env.Keys.CountAll(ctx, q) // a node that has just started may count for long
	for number := range key.MaxDatabases {
		db := key.DatabaseByte(number)
		if _, refusal := c.Env.database(int64(number)); refusal == "" || int(db) < len(counts) && counts[db].Living > 0 {
			dbs = append(dbs, db)
		}
	}
	return dbs
}
