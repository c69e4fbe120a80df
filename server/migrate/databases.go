package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"kvstore/resp/client"
	storagekey "kvstore/storage/key"
)

// mostDatabases bounds the databases that are searched for keys. Beyond it, only those count that INFO names.
const mostDatabases = 1 << 14

// sloppyDatabase is the database that kvstore has beside those of server.databases, from release 0.10.0 on.
const sloppyDatabase = storagekey.SloppyNumber

// databases are those of one server that take part in a move.
type databases struct {
	Selection
	count     int  // from 0 on, that the login can select; 0 if one is selected
	hasSloppy bool // the login can select sloppyDatabase too, which is beyond count
	isLimited bool // the login has no right to the next one, or to sloppyDatabase
}

// openDatabases finds out which databases a connection can select. CONFIG GET would need a right. A server that
// accepts any number ignores SELECT, as Kvrocks does, and so has one.
func openDatabases(c *client.Conn, s Selection) (d databases, err error) {
	refusal := func(db int) error {
		_, failed := c.Do("SELECT", strconv.Itoa(db))
		if failed != nil && (!isReply(failed) || passes(failed)) {
			err = failed
		}
		return failed
	}
	d.Selection = s
	switch ignoresSelect := refusal(math.MaxInt32) == nil; {
	case s.isOne && ignoresSelect && s.from != 0:
		return d, fatal{fmt.Errorf("it has no database %d", s.from)}
	case s.isOne:
		if why := refusal(s.from); why != nil {
			return d, fmt.Errorf("select database %d: %w", s.from, why)
		}
		return d, err
	case ignoresSelect:
		d.count = 1
	default:
		d.search(refusal)
	}
	_ = refusal(0) // as a new connection has it
	return d, err
}

// search finds the databases that SELECT does not refuse.
func (d *databases) search(refusal func(db int) error) {
	d.count = max(1, sort.Search(mostDatabases, func(db int) bool {
		return refusal(db) != nil || db == sloppyDatabase && refusal(db-1) != nil // that database may follow a gap
	}))
	lacksRight := func(err error) bool {
		reply, _ := errors.AsType[client.Error](err)
		return reply.Code() == "NOPERM"
	}
	if d.isLimited = lacksRight(refusal(d.count)); d.count < sloppyDatabase {
		why := refusal(sloppyDatabase)
		d.hasSloppy, d.isLimited = why == nil, d.isLimited || lacksRight(why)
	}
}

func (d databases) has(db int) bool {
	if d.isOne {
		return db == d.to
	}
	return db < d.count || d.hasSloppy && db == sloppyDatabase
}

func (d databases) all() (dbs []int) {
	if d.isOne {
		return []int{d.to}
	}
	for db := range d.count {
		dbs = append(dbs, db)
	}
	if d.hasSloppy {
		dbs = append(dbs, sloppyDatabase)
	}
	return dbs
}

// mayBeSwapped reports whether SWAPDB can change them.
func (d databases) mayBeSwapped() bool { return d.isOne || len(d.all()) > 1 }

// listed returns the numbers of keys that INFO shows, also for the databases that the login lacks.
func (d databases) listed(c *client.Conn) (map[int]int64, error) {
	info, err := c.Info("keyspace")
	if err != nil && !isDenial(err) {
		return nil, err
	}
	keys := map[int]int64{}
	for name, value := range info {
		db, dbErr := strconv.Atoi(strings.TrimPrefix(name, "db"))
		switch n, _ := strconv.ParseInt(property(value, "keys"), 10, 64); {
		case dbErr != nil, n <= 0:
		case !d.isOne:
			keys[db] = n
		case db == d.from:
			keys[d.to] = n
		}
	}
	return keys, nil
}

// checkReach returns an error if an origin has keys that the login cannot read. hasKeys says that it has found others.
func (d databases) checkReach(c *client.Conn, server string, hasKeys bool) error {
	keys, err := d.listed(c)
	for _, db := range slices.Sorted(maps.Keys(keys)) {
		if !d.has(db) {
			return fatal{fmt.Errorf("%s has keys in database %d, which its login cannot select; use one that can, or move one database with --db", server, db)}
		}
	}
	if isUnknown := hasKeys && len(keys) == 0; isUnknown && d.isLimited && err == nil {
		return waitingFor("INFO of " + server + " to show the keys of the databases that its login cannot select; --db moves one database")
	}
	return err
}

// findDatabases is databases.used for a server whose databases are not known yet.
func findDatabases(c *client.Conn, s Selection) (dbs []int, keys int64, err error) {
	d, err := openDatabases(c, s)
	if err != nil {
		return nil, 0, err
	}
	return d.used(c)
}

// used returns the databases that have keys. Some servers count their keys only on demand, so only SCAN proves that a
// database is empty, and keys is 0 if it is unknown. It may select any database.
func (d databases) used(c *client.Conn) (dbs []int, keys int64, err error) {
	listed, err := d.listed(c)
	if err != nil {
		return nil, 0, err
	}
	for db, n := range listed {
		dbs, keys = append(dbs, db), keys+n
	}
	var commands client.Commands
	all := d.all()
	for _, db := range all {
		commands.Begin("SELECT", 1).Int(int64(d.own(db))).Begin("SCAN", 1).Int(0)
	}
	replies, err := c.All(&commands)
	err = cmp.Or(err, client.Reply{Items: replies}.Err())
	for i := 0; i < len(all) && err == nil; i++ {
		page := replies[2*i+1]
		cursor, isUsed := string(page.Item(0).Text), len(page.Item(1).Items) > 0
		for !isUsed && cursor != "0" && err == nil {
			var names [][]byte
			names, cursor, err = scanPage(c, d.own(all[i]), cursor)
			isUsed = len(names) > 0
		}
		if isUsed {
			dbs = append(dbs, all[i])
		}
	}
	slices.Sort(dbs)
	return slices.Compact(dbs), keys, err
}

// counted is used for kvstore, whose DBSIZE can be trusted.
func (d databases) counted(c *client.Conn) (dbs []int, keys int64, err error) {
	var commands client.Commands
	for _, db := range d.all() {
		commands.Begin("SELECT", 1).Int(int64(d.own(db))).Begin("DBSIZE", 0)
	}
	replies, err := c.All(&commands)
	for i, db := range d.all() {
		if n := replies[2*i+1].Int; n > 0 {
			dbs, keys = append(dbs, db), keys+n
		}
	}
	return dbs, keys, cmp.Or(err, client.Reply{Items: replies}.Err())
}
