package command

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"kvstore/cluster/op"
	"kvstore/resp/client"
	"kvstore/server/rdb"
	"kvstore/storage/pieces"
)

// migrateCommand returns MIGRATE. No key is held while another server answers. So a key is deleted only if it
// is still the one that was sent.
func migrateCommand() *Command {
	f := elementFamily{group: GroupGeneric, category: CatKeyspace | CatDangerous, complexity: costOfValue}
	c := f.declare("migrate host port key db milliseconds [COPY] [REPLACE] [AUTH password | AUTH2 username password] [KEYS key ...]",
		"2.6.0", Write|MovableKeys|NoScript|NoMulti,
		"Sends keys to another server by `RESTORE`, without TLS, and deletes them here. A key that is written meanwhile stays, and the reply is an error. "+
			"It does not run in transactions or scripts.").random()
	c.KeySpecs = []KeySpec{
		{Use: keyTaken, Find: func(args [][]byte) int {
			if m, _ := parseMigration(args); m.listed > 0 || len(args) <= 3 {
				return 0
			}
			return 3
		}},
		{Use: keyTaken, Last: -1, Find: func(args [][]byte) int { m, _ := parseMigration(args); return m.listed }},
	}
	c.Wait, c.WaitOps = runMigrate, []*op.Op{opMigrateFetch, opMigrateDrop}
	return c
}

// opMigrateFetch replies like DUMP. After a payload follow the key's milliseconds to live and its version, 8
// bytes each. Like mover.fetch it runs at the soft primary.
var opMigrateFetch = &op.Op{Name: "migrate-fetch", Write: true, Run: func(c *op.Call) {
	if dumpFor(rdb.Redis)(c); c.Exists && c.Out[0] != '-' {
		left := min(max(c.Deadline-c.Now, 1), c.Deadline)
		c.Out = appendIntPair(c.Out, int(left), int(versionOf(c)))
	}
}}

// opMigrateDrop deletes the key if its version is Args[0], and replies whether the key is gone.
var opMigrateDrop = &op.Op{Name: "migrate-drop", Write: true, Run: func(c *op.Call) {
	same := hasVersion(c, c.Args[0])
	if replyBool(c, same || !c.Exists); same {
		deleteKey(c)
	}
}}

// versionOf returns a number that tells a later step whether a client has written the key. It is the digest, which
// nodes of all releases compare, except for a hash whose expired fields may be removed meanwhile.
func versionOf(c *op.Call) uint64 {
	if c.Object.Collection.Summary.Deadlines.Count == 0 {
		return c.Digest()
	}
	return pieces.Hash(c.Object.AppendChanges(nil))
}

// hasVersion reports whether the key exists, and is as it was at a versionOf, which is given in big endian.
func hasVersion(c *op.Call, version []byte) bool {
	is := func(v uint64) bool { return bytes.Equal(version, binary.BigEndian.AppendUint64(nil, v)) }
	return c.Exists && (is(c.Digest()) || is(pieces.Hash(c.Object.AppendChanges(nil))))
}

// migration is a call of MIGRATE.
type migration struct {
	address         string
	login           [][]byte // the arguments of AUTH
	db              int
	timeout         time.Duration
	keeps, replaces bool
	keys            [][]byte
	listed          int // the position of the first key after KEYS, or 0

	conn *client.Conn // nil until a key exists
}

// parseMigration returns a call, or the reply that refuses it.
func parseMigration(args [][]byte) (m migration, refusal []byte) {
	c := elementCall{Call: new(op.Call)}
	if !c.syntax(len(args) >= 6) {
		return m, c.Out
	}
	m.address, m.keys = net.JoinHostPort(string(args[1]), string(args[2])), args[3:4]
	for i := 6; i < len(args) && m.listed == 0 && !c.failed(); i++ {
		switch words := 1 + keywordIndex(args[i], "auth", "auth2"); {
		case words > 0 && i+words < len(args):
			m.login, i = args[i+1:i+1+words], i+words
		case equalFold(args[i], "keys"):
			c.require(len(args[3]) == 0, "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string")
			m.keys, m.listed = args[i+1:], i+1
		case c.either(args[i], "copy", "replace"):
			m.keeps = true
		default:
			m.replaces = true
		}
	}
	m.db, m.timeout = c.integer(args[4]), time.Second
	if millis := int64(c.integer(args[5])); millis > 0 {
		m.timeout = time.Duration(min(millis, time.Hour.Milliseconds())) * time.Millisecond
	}
	c.require(!bytes.Contains(args[1], []byte("/")), "ERR the host must be a name or an IP address")
	return m, c.Out
}

func runMigrate(ctx context.Context, c *Ctx) {
	m, refusal := parseMigration(c.Args)
	if refusal != nil {
		c.Out = append(c.Out, refusal...)
		return
	}
	var failure error
	for _, key := range m.keys {
		err := m.move(ctx, c, key)
		if failure = cmp.Or(failure, err); err != nil && !errors.As(err, new(keyRefusal)) {
			break
		}
	}
	m.conn.Close()
	switch {
	case failure == nil && m.conn == nil:
		c.Simple("NOKEY")
	case failure == nil:
		c.OK()
	case errors.As(failure, new(keyRefusal)), errors.As(failure, new(targetFailure)):
		c.Error(failure.Error())
	case m.conn == nil:
		c.Err = failure
	default:
		c.Out = appendPartial(c.Out, failure)
	}
}

// Both are replies. After a keyRefusal the other keys move, and after a targetFailure they stay.
type (
	keyRefusal    string
	targetFailure string
)

func (e keyRefusal) Error() string    { return string(e) }
func (e targetFailure) Error() string { return string(e) }

// move moves one key, if it exists.
func (m *migration) move(ctx context.Context, c *Ctx, key []byte) error {
	fetched, err := c.Do(ctx, opMigrateFetch, c.Session.DB, key, nil)
	switch {
	case err != nil || IsNull(fetched):
		return err
	case fetched[0] == '-':
		return keyRefusal(bytes.TrimSpace(fetched[1:]))
	case m.conn == nil:
		if err := m.connect(ctx); err != nil {
			return targetFailure(err.Error())
		}
	}
	payload, pair := fetched[:len(fetched)-16], fetched[len(fetched)-16:]
	left, _ := parseIntPair(pair)
	var options []string
	if m.replaces {
		options = append(options, "REPLACE")
	}
	restore := new(client.Commands).Begin("RESTORE", 3+len(options)).Arg(key).Int(int64(left))
	restore.Bytes = append(restore.Bytes, payload...)
	for _, word := range options {
		restore.Word(word)
	}
	if err := m.exchange(restore); err != nil || m.keeps {
		return err
	}
	reply, err := c.Do(ctx, opMigrateDrop, c.Session.DB, key, pair[8:])
	if gone, _ := replyNumber(reply); err == nil && gone == 0 {
		return keyRefusal("ERR the key '" + quotable(key) + "' was written meanwhile; it stays, and the target has its earlier value")
	}
	return err
}

// connect logs in and selects the database, before any key is sent.
func (m *migration) connect(ctx context.Context) (err error) {
	const perReply = 1 << 10 // a target that sends more is no Redis
	ctx, cancel := context.WithCancel(ctx)
	late := time.AfterFunc(m.timeout, cancel)
	m.conn, err = client.Dial(ctx, client.Address{Host: m.address})
	if late.Stop(); err != nil {
		return targetFailure("IOERR error or timeout connecting to the client")
	}
	m.conn.From = io.LimitReader(m.conn.From, perReply*int64(2+len(m.keys)))
	var commands client.Commands
	if m.login != nil {
		commands.Add(append([][]byte{[]byte("AUTH")}, m.login...))
	}
	return m.exchange(commands.Begin("SELECT", 1).Int(int64(m.db)))
}

// exchange sends commands that must all get OK.
func (m *migration) exchange(commands *client.Commands) error {
	late := time.AfterFunc(m.timeout*time.Duration(1+len(commands.Bytes)>>20), m.conn.Close)
	replies, err := m.conn.All(commands)
	if late.Stop(); err != nil {
		return targetFailure("IOERR error or timeout reading to target instance")
	}
	for _, r := range replies {
		if r.Kind != '+' || string(r.Text) != "OK" {
			return keyRefusal("ERR Target instance replied with error: " + printable(r.Text))
		}
	}
	return nil
}
