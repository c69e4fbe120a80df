package migrate

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"kvstore/cluster/vclock/hll"
	"kvstore/resp/client"
)

// A copy has only the value that GET returns. So a copier whose origin is kvstore asks each key for further values,
// and the verdict refuses those like any other data that the destination cannot take.

var errSiblings = errors.New("siblings that GET does not return; merge them with VCLOCK GET and VCLOCK SET")

// siblings has the keys of the origin with such values.
type siblings struct {
	keys map[key]bool
	// unlisted and unread are the replies with which the origin has refused VCLOCK SCAN and the reads of siblings.
	unlisted, unread error
}

// scanPage returns a page of the origin's keys. SCAN would miss a value that has survived a concurrent deletion.
func (s *siblings) scanPage(t *tracker, db int, cursor string) (names [][]byte, next string, err error) {
	if t.isNode && s.unlisted == nil {
		if names, next, err = scanPageBy(t.Conn, t.dbs.own(db), cursor, "VCLOCK", "SCAN"); !isDenial(err) {
			return names, next, err
		}
		s.unlisted = err
	}
	return scanPage(t.Conn, t.dbs.own(db), cursor)
}

// checkEmpty looks at the databases that no pass covers, because they seem to have no keys.
func (s *siblings) checkEmpty(t *tracker, covered []int) error {
	if !t.isNode {
		return nil
	}
	maps.DeleteFunc(s.keys, func(k key, _ bool) bool { return !slices.Contains(covered, k.db) })
	for _, db := range t.dbs.all() {
		for cursor := ""; cursor != "0" && !slices.Contains(covered, db); {
			names, next, err := s.scanPage(t, db, cmp.Or(cursor, "0"))
			if cursor = next; err == nil && len(names) > 0 {
				err = s.checkNames(t, db, names)
			}
			if err != nil {
				return whileFilling(err)
			}
		}
	}
	return nil
}

func (s *siblings) checkNames(t *tracker, db int, names [][]byte) error {
	keys, err := t.read(db, names)
	if err != nil {
		return err
	}
	return s.check(t, db, keys)
}

// check looks at keys that a tracker of the origin has just read. It fetches values only where there are several versions.
func (s *siblings) check(t *tracker, db int, keys []dumped) error {
	if !t.isNode || !t.dbs.has(db) {
		return nil
	}
	var several []dumped
	err := s.ask(t, "INFO", keys, func(d *dumped, versions client.Reply) {
		if delete(s.keys, key{db, string(d.name)}); len(versions.Items) > 1 {
			several = append(several, *d)
		}
	})
	if err != nil || len(several) == 0 {
		return err
	}
	return s.ask(t, "GET", several, func(d *dumped, r client.Reply) {
		if d.lacksSomeOf(r.Item(1).Items) {
			s.keys[key{db, string(d.name)}] = true
		}
	})
}

// ask sends a subcommand of VCLOCK for each key.
func (s *siblings) ask(t *tracker, sub string, keys []dumped, take func(*dumped, client.Reply)) (failed error) {
	var commands client.Commands
	for i := range keys {
		commands.Begin("VCLOCK", 2).Word(sub).Arg(keys[i].name)
	}
	err := t.Exchange(&commands, func(i int, r client.Reply) {
		switch err := r.Err(); {
		case err == nil:
			take(&keys[i], r)
		case t.cannotHold(keys[i].name):
		case isDenial(err):
			s.unread = err
		default:
			failed = cmp.Or(failed, err)
		}
	})
	return cmp.Or(err, failed)
}

// lacksSomeOf reports whether the values of VCLOCK GET have more than the key as it was read. HyperLogLogs join.
func (d *dumped) lacksSomeOf(values []client.Reply) bool {
	if _, isCollection := collections[d.kind]; isCollection || !d.exists() {
		return len(values) > 0
	}
	return slices.ContainsFunc(values, func(v client.Reply) bool {
		joins := hll.Looks(v.Text) && hll.Looks(values[0].Text)
		return !joins && !slices.Equal(v.Text, values[0].Text)
	})
}

// findings say what could not be checked.
func (s *siblings) findings() (f findings) {
	switch {
	case s.unread != nil:
		f.addGap(gapSiblings, "siblings are not copied, and could not be counted (%v)", s.unread)
	case s.unlisted != nil:
		f.addGap(gapSiblings, "siblings of deleted keys are not copied, and could not be counted (%v)", s.unlisted)
	}
	return f
}
