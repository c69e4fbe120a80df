package migrate

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"kvstore/resp/client"
)

// mostDatabases bounds the databases that are searched for keys. Beyond it, only those count that INFO names.
const mostDatabases = 1 << 14

// countDatabases returns how many databases a connection can select. CONFIG GET would need a right. A server that
// accepts any number ignores SELECT, as Kvrocks does, and so has one. It leaves database 0 selected.
func countDatabases(c *client.Conn) (n int, err error) {
	selects := func(db int) bool {
		_, failed := c.Do("SELECT", strconv.Itoa(db))
		if failed != nil && (!isReply(failed) || passes(failed)) {
			err = failed
		}
		return failed == nil
	}
	if !selects(math.MaxInt32) {
		n = sort.Search(mostDatabases, func(db int) bool { return !selects(db) })
	}
	selects(0)
	return max(n, 1), err
}

// findDatabases is usedDatabases for a server whose databases are not counted yet.
func findDatabases(c *client.Conn) (dbs []int, keys int64, err error) {
	databases, err := countDatabases(c)
	if err != nil {
		return nil, 0, err
	}
	return usedDatabases(c, databases)
}

// usedDatabases returns the databases of a server that have keys. Some servers count their keys only on demand, so
// only SCAN proves that a database is empty, and keys is 0 if it is unknown. It may select any database.
func usedDatabases(c *client.Conn, databases int) (dbs []int, keys int64, err error) {
	info, err := c.Info("keyspace")
	if err != nil && !isDenial(err) {
		return nil, 0, err
	}
	for name, value := range info {
		db, dbErr := strconv.Atoi(strings.TrimPrefix(name, "db"))
		if n, _ := strconv.ParseInt(property(value, "keys"), 10, 64); dbErr == nil && n > 0 {
			dbs, keys = append(dbs, db), keys+n
		}
	}
	var commands client.Commands
	for db := range int64(databases) {
		commands.Begin("SELECT", 1).Int(db).Begin("SCAN", 1).Int(0)
	}
	replies, err := c.All(&commands)
	err = cmp.Or(err, client.Reply{Items: replies}.Err())
	for db := 0; db < databases && err == nil; db++ {
		page := replies[2*db+1]
		cursor, isUsed := string(page.Item(0).Text), len(page.Item(1).Items) > 0
		for !isUsed && cursor != "0" && err == nil {
			var names [][]byte
			names, cursor, err = scanPage(c, db, cursor)
			isUsed = len(names) > 0
		}
		if isUsed {
			dbs = append(dbs, db)
		}
	}
	slices.Sort(dbs)
	return slices.Compact(dbs), keys, err
}
