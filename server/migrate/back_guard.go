package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"kvstore/resp/client"
)

// guard keeps an export from overwriting what another client has written to Redis, as an application does after an
// emergency switch.
//
// Notices cannot show such a write: they also name the keys that expire, and there are none while the export is away.
// So the guard compares the calls that Redis has counted with those that the export has sent. The copier asks it
// between the read of each batch and its write.
type guard struct {
	ledger
	path    string            // of the ledger, or "" if it is not kept
	ignore  []string          // commands that others may run
	sent    map[string]counts // by process, since its last check
	used    map[string]bool   // the commands that were sent since the last call of rest
	isWrite writeFlags
	// isNew and resumes say how the export has begun, until it has met all masters.
	isNew, resumes bool
}

// counts are calls by the name of their command.
type counts map[string]int64

// ledger is what a guard remembers across a restart.
type ledger struct {
	Accounts map[string]account // by the ID of a process of Redis
	// Open are the commands that the export may have sent beyond the accounts. Own are all that it has ever sent.
	Open, Own []string
	// Unwatched says that Redis has kept keys and lost its statistics while the export was away. Until the end of a
	// pass, each difference may then be the write of another client.
	Unwatched bool
	// Stop says why the export has stopped for good.
	Stop string
}

// account has the writes of a process that are known to be harmless.
type account struct {
	Calls counts
	// Follows says that the process may be a replica, which also counts the writes of its master.
	Follows bool
}

var (
	// replicated are the commands in which a master tells its replicas that keys or fields have ended.
	replicated = strings.Fields("unlink del hdel")
	// noWritesOfKeys move the slots of a cluster, or change libraries, which the cut-over copies.
	noWritesOfKeys = strings.Fields("migrate restore-asking function")
)

// openGuard returns the guard of an export. It reads the ledger at path if the export resumes.
func openGuard(path string, resumes bool, ignore []string) (*guard, error) {
	g := &guard{path: path, ignore: slices.Concat(ignore, noWritesOfKeys), sent: map[string]counts{}, used: map[string]bool{}, isWrite: writeFlags{}}
	g.Accounts = map[string]account{}
	if resumes {
		err := readJSON(path, &g.ledger)
		if resumes = !errors.Is(err, fs.ErrNotExist); resumes && err != nil { // release 0.4.0 has kept none
			return nil, onDisk(err)
		}
	}
	g.isNew, g.resumes = !resumes, resumes
	return g, g.stopped()
}

// stopped returns the error that ends the export, once another client has written.
func (g *guard) stopped() error {
	if g.Stop == "" {
		return nil
	}
	first := "stop that client"
	if g.path != "" {
		first += ", delete " + filepath.Dir(g.path)
	}
	return fatal{fmt.Errorf("%s. The export has stopped, and leaves Redis as it is\n"+
		"if the application has switched to Redis, keep it there; kvstore move --replace brings its data back to kvstore\n"+
		"if these writes may be lost, %s, and begin again with --replace", g.Stop, first)}
}

func (g *guard) stop(why string) error {
	g.Stop = why
	return errors.Join(g.stopped(), g.save())
}

func (g *guard) save() error {
	if g.path == "" {
		return nil
	}
	return onDisk(writeJSON(g.path, g.ledger, true))
}

// writeFlags says which commands write, as far as Redis was asked.
type writeFlags map[string]bool

// knownWrites returns the writes that a server has counted, or nil if they are unknown for any reason.
func (isWrite writeFlags) knownWrites(c *client.Conn) counts {
	calls, err := isWrite.writesOf(c)
	if delete(calls, "info"); err != nil {
		return nil
	}
	return calls
}

// writesOf returns the writes that a server has counted, or nil if it shows no statistics. The calls of INFO are
// among them, because they fall at each reset.
func (isWrite writeFlags) writesOf(c *client.Conn) (counts, error) {
	r, err := c.Do("INFO", "commandstats")
	calls := callsOf(r)
	if err == nil && calls["info"] == 0 { // a reset has just dropped the earlier ones
		r, err = c.Do("INFO", "commandstats")
		calls = callsOf(r)
	}
	if isDenial(err) || err == nil && calls["info"] == 0 {
		return nil, nil
	}
	for name := range calls {
		if _, known := isWrite[name]; known || err != nil {
			continue
		}
		if r, err = c.Do("COMMAND", "INFO", name); err == nil {
			isWrite[name] = slices.ContainsFunc(r.Item(0).Item(2).Items, func(flag client.Reply) bool { return string(flag.Text) == "write" })
		}
	}
	maps.DeleteFunc(calls, func(name string, _ int64) bool { return !isWrite[name] && name != "info" })
	return calls, err
}

// meet checks the masters that the export has just connected to.
func (g *guard) meet(ctx context.Context, to *source, masters []*tracker) error {
	if err := g.checkAll(masters); err != nil {
		return err
	}
	for process, a := range g.Accounts {
		a.Follows = !slices.ContainsFunc(masters, func(t *tracker) bool { return t.process == process })
		g.Accounts[process] = a
	}
	if g.isNew {
		g.meetReplicas(ctx, to)
	}
	g.isNew, g.resumes = false, false
	return g.save()
}

// meetReplicas opens the accounts of the replicas, which have counted the writes from before the export. If one that
// cannot be asked becomes a master, these stop the export.
func (g *guard) meetReplicas(ctx context.Context, to *source) {
	surveys, _ := to.survey(ctx)
	for _, v := range surveys {
		for _, replica := range v.Replicas {
			c, err := client.Dial(ctx, to.address.At(replica.Host))
			if err != nil {
				continue
			}
			if calls, err := g.isWrite.writesOf(c); err == nil {
				g.Accounts[replica.Run] = account{calls, true}
			}
			c.Close()
		}
	}
}

func (g *guard) checkAll(masters []*tracker) error {
	for _, t := range masters {
		if err := g.check(t); err != nil {
			return err
		}
	}
	return nil
}

// check stops the export if a master has counted a write that is not the export's.
func (g *guard) check(t *tracker) error {
	calls, err := g.isWrite.writesOf(t.Conn)
	if err := cmp.Or(g.stopped(), err); err != nil {
		return err
	} else if t.hidesCalls = calls == nil; t.hidesCalls {
		return nil
	}
	a, known := g.Accounts[t.process]
	for name, n := range a.Calls {
		known = known && calls[name] >= n
	}
	var excused []string
	switch {
	case g.isNew:
		a.Calls = calls
	case !known:
		dbs, _, err := t.dbs.used(t.Conn)
		if err != nil {
			return err
		}
		a.Calls, excused, g.Unwatched = nil, slices.Concat(g.Own, replicated), g.Unwatched || g.resumes && len(dbs) > 0
	case a.Follows:
		excused = slices.Concat(g.Own, replicated)
	case g.resumes:
		excused = g.Open
	}
	if foreign := surplus(calls, a.Calls, g.sent[t.process], slices.Concat(excused, g.ignore)); foreign != "" {
		return g.stop(fmt.Sprintf("another client has written to the Redis at %s: %s", t.shard.host, foreign))
	}
	g.Accounts[t.process] = account{Calls: calls}
	delete(g.sent, t.process)
	return nil
}

// surplus describes the calls that are neither earlier ones, nor sent, nor excused. It returns "" without any.
func surplus(calls, earlier, sent counts, excused []string) string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		if n := calls[name] - earlier[name] - sent[name]; n > 0 && name != "info" && !isAmong(name, excused) {
			lines = append(lines, fmt.Sprintf("%s of %s", counted(n, "call"), strings.ToUpper(name)))
		}
	}
	return strings.Join(lines, ", ")
}

// mayReplace returns an error if a key of Redis that differs from kvstore's may be the write of another client.
func (g *guard) mayReplace(k key) error {
	if !g.Unwatched {
		return nil
	}
	return g.stop(fmt.Sprintf("Redis has restarted while the export was away, so another client may have written its value of %s", k))
}

// notePass says that all keys were compared.
func (g *guard) notePass() error {
	if !g.Unwatched {
		return nil
	}
	g.Unwatched = false
	return g.save()
}

// write checks a master, and then counts the commands that send gives it.
func (g *guard) write(t *tracker, send func() error) error {
	if err := g.check(t); err != nil {
		return err
	}
	sent := counts{}
	g.sent[t.process] = sent
	t.BeforeExchange = func(commands *client.Commands) error {
		open := len(g.Open)
		for name := range commands.Names() {
			name = strings.ToLower(name)
			if sent[name]++; !g.used[name] {
				g.used[name], g.Open, g.Own = true, with(g.Open, name), with(g.Own, name)
			}
		}
		if len(g.Open) == open {
			return nil
		}
		return g.save()
	}
	defer func() { t.BeforeExchange = nil }()
	return send()
}

func with(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// rest checks all masters, and stores their accounts. Only the commands that are in use stay open.
func (g *guard) rest(masters []*tracker) error {
	if err := g.checkAll(masters); err != nil || len(g.Open) == 0 {
		return err
	}
	g.Open, g.used = slices.Sorted(maps.Keys(g.used)), map[string]bool{}
	return g.save()
}
