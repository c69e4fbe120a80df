package migrate

import (
	"cmp"
	"slices"
	"strconv"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// scanPageElements is the number of elements that a scan of a collection asks for at once.
const scanPageElements = 1000

// scanElements reads a collection in pages. An element of a hash or set can come twice.
func scanElements(c *client.Conn, name string, kind rdb.Type, fn func(rdb.Element)) error {
	const page = scanPageElements
	if kind == rdb.Stream {
		return dumpedItems(c, name, fn)
	}
	if kind == rdb.Hash {
		return scanFields(c, name, fn)
	}
	add := pairUp(kind, fn)
	for cursor, n := "0", 0; ; {
		args := []string{collections[kind].scan, name, cursor, "COUNT", strconv.Itoa(page)}
		if kind == rdb.List {
			args = []string{"LRANGE", name, strconv.Itoa(n), strconv.Itoa(n + page - 1)}
		}
		r, err := c.Do(args...)
		if kind != rdb.List {
			cursor, r = string(r.Item(0).Text), r.Item(1)
		}
		for _, item := range r.Items {
			add(item.Text)
		}
		if n += len(r.Items); err != nil || cursor == "0" && (kind != rdb.List || len(r.Items) < page) {
			return err
		}
	}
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
