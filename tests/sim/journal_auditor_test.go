package sim

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/server/rdb"
	"kvstore/tests/lab"
)

// auditor uses the commands of a bank that need a whole database at one moment. It exports all keys, reloads database 1,
// and has scripts count the seats in database 2. Each request has a connection of its own, to any machine.
type auditor struct {
	*bank
	random  *rand.Rand
	exports []*bytes.Buffer
	lists   []*bytes.Buffer // the replies to auditScript
}

const (
	seats, reloaded = 2, 3
	seatScript      = `if #redis.call('keys', 'seat*') < tonumber(ARGV[1]) then redis.call('set', KEYS[1], 1) end`
)

// auditScript only reads. With one replicated log its lists, counts and values are those of one reload.
const auditScript = `local keys = redis.call('keys', '*')
if #keys ~= redis.call('dbsize') or #keys ~= 0 and #keys ~= tonumber(ARGV[1]) then return 'torn count ' .. #keys end
for _, key in ipairs(keys) do
	if redis.call('get', key) ~= string.match(redis.call('randomkey'), '^%d+') then return 'torn reload at ' .. key end
end
return 'whole'`

// audit makes a request now and then for some time. Only the profile redis has snapshots.
func (b *bank) audit(length time.Duration) {
	if !b.c.StrictOnly || b.c.Without != 0 {
		return
	}
	b.auditor = &auditor{bank: b, random: rand.New(rand.NewPCG(b.c.Seed, 41))}
	for at := time.Duration(0); at < length; at += 400 * time.Millisecond {
		b.loop.after(at+time.Duration(b.auditor.random.IntN(3000))*time.Microsecond, b.auditor.request)
	}
}

func (a *auditor) request() {
	name := strconv.Itoa(a.random.Int())
	switch a.random.IntN(4) {
	case 0:
		reload := [][]string{{"flushdb"}}
		for i := range reloaded {
			reload = append(reload, []string{"set", name + "." + strconv.Itoa(i), name})
		}
		a.send(append([][]string{{"select", "1"}}, multi(reload...)...)...)
	case 1:
		a.send([]string{"select", "2"}, []string{"eval", "for _, seat in ipairs(redis.call('scan', 0)[2]) do redis.call('del', seat) end", "0"})
		for i := range 2 * seats {
			a.send([]string{"select", "2"}, []string{"eval", seatScript, "1", fmt.Sprint("seat", name, i), strconv.Itoa(seats)})
		}
	}
	hasLogs := a.c.getsLogs() && a.c.Switch.At == 0 && len(a.c.Earlier) == 0
	if hasLogs && a.c.Partitions == 1 && len(a.c.Doublings)+len(a.c.Joins) == 0 {
		a.lists = append(a.lists, a.send([]string{"select", "1"}, []string{"eval", auditScript, "0", strconv.Itoa(reloaded)}))
	}
	a.exports = append(a.exports, a.send([]string{"replconf", "rdb-only", "1"}, []string{"sync"}))
}

// send returns the buffer that gets the replies.
func (a *auditor) send(commands ...[]string) *bytes.Buffer {
	m, replies := a.machines[a.random.IntN(len(a.machines))], new(bytes.Buffer)
	if m.up() == nil || m.process.frontend == nil {
		return replies
	}
	var packet []byte
	for _, c := range commands {
		packet = lab.AppendCommand(packet, c...)
	}
	f := m.process.frontend
	f.loops.all[0].open(f.events, func(b []byte) {
		b = bytes.Clone(b)
		a.loop.at(a.loop.instant(time.Now().Add(clientLatency)), func() { replies.Write(b) })
	}, func() {}).receive(packet)
	return replies
}

// verify checks the exports that have succeeded. a may be nil.
func (a *auditor) verify() {
	for i := 0; a != nil && i < len(a.lists); i++ {
		if reply := a.lists[i].String(); strings.Contains(reply, "torn") {
			a.fail("atomic", "list %d: %q", i, reply)
		}
	}
	for i := 0; a != nil && i < len(a.exports); i++ {
		_, reply, _ := bytes.Cut(a.exports[i].Bytes(), []byte("+OK\r\n$"))
		size, file, _ := bytes.Cut(reply, []byte("\r\n"))
		if string(size) != strconv.Itoa(len(file)) {
			continue
		}
		if err := a.check(file); err != nil {
			a.fail("atomic", "export %d: %v", i, err)
		}
	}
}

func (a *auditor) check(file []byte) error {
	dbs, err := readExport(file)
	var money, jobs, generations []string
	for key, values := range dbs[0] {
		if slices.Contains(accounts, key) || key == "{b}cash" || strings.Contains(key, "receipt") {
			money = append(money, values...)
		} else if slices.Contains(jobLists, key) {
			jobs = append(jobs, values...)
		}
	}
	for _, values := range dbs[1] {
		generations = append(generations, values...)
	}
	switch slices.Sort(jobs); {
	case err != nil:
		return err
	case sum(money) != 0, !slices.Equal(jobs, a.jobs):
		return fmt.Errorf("the money adds up to %d, and the lists have %d of %d jobs", sum(money), len(jobs), len(a.jobs))
	case len(generations) > 0 && (len(generations) != reloaded || !isOneValue(generations)):
		return fmt.Errorf("a reload has left %v", dbs[1])
	case len(dbs[2]) > seats:
		return fmt.Errorf("%d of %d seats are taken", len(dbs[2]), seats)
	}
	return nil
}

// readExport returns the elements of each key of the first three databases.
func readExport(file []byte) (dbs [3]map[string][]string, _ error) {
	for db := range dbs {
		dbs[db] = make(map[string][]string)
	}
	f, err := rdb.Open(bytes.NewReader(file), int64(len(file)))
	for err == nil {
		var r rdb.Record
		if r, err = f.Next(); err == nil {
			keys, key := dbs[r.DB], string(r.Key)
			err = f.Elements(func(e rdb.Element) { keys[key] = append(keys[key], string(e.Text)) })
		}
	}
	if err == io.EOF {
		return dbs, nil
	}
	return dbs, err
}
