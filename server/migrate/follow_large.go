package migrate

import (
	"strconv"
	"time"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// verifyLarge verifies a large key by a scan. The key stays in doubt if the source writes it meanwhile.
func (a *applier) verifyLarge(k key) error {
	names := [][]byte{[]byte(k.name)}
	probes, at, err := a.probe(k.db, names)
	if err != nil {
		return err
	}
	if !probes[0].byLength {
		return a.verify(k.db, names)
	}
	if err := a.reach(at.from); err != nil {
		return err
	}
	if time.Now().Before(a.calm) {
		return errUnsure
	}
	a.observed = map[key]bool{k: false}
	defer func() { a.observed = nil }()
	v, kind := value{name: names[0], deadline: probes[0].deadline}, probes[0].kind
	v.each = func(fn func(rdb.Element)) error {
		return a.atSource(func(c *client.Conn) error {
			if _, err := c.Do("SELECT", strconv.Itoa(a.Databases.own(k.db))); err != nil {
				return err
			}
			if kind == rdb.Stream && !a.from.dumpsExactly {
				return listedItems(c, k.name, fn)
			}
			return scanElements(c, k.name, kind, fn)
		})
	}
	if a.refused[k] != nil {
		v = value{name: v.name}
	} else if err := v.each(func(e rdb.Element) { v.collect(kind, e) }); err != nil {
		return err
	}
	if v.expiring {
		a.expires(k.name)
	}
	differ, err := a.differing(k.db, []value{v})
	if err != nil {
		return err
	}
	if err := a.catchUp(); err != nil || a.observed[k] {
		return err
	}
	if err := a.rewrite(k.db, differ); err != nil { // it scans the source again
		return err
	}
	if err := a.catchUp(); err != nil || a.observed[k] {
		return err
	}
	a.losses.set(k, v.loss)
	delete(a.large, k)
	delete(a.touched, k)
	delete(a.foreign, k)
	return nil
}
