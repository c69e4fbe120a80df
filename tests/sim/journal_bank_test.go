package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/cluster/op"
)

// bank is a strict run whose clients move money and jobs. Half of a transaction leaves a wrong sum for good,
// or a job in no list or in two.
//
// The accounts and the receipts add up to 0. A payment takes 1 from an account, and creates a receipt. Such a
// fresh key shows faults that later writes of a busy one would replace.
type bank struct {
	*strictRun
	jobs     []string
	payments []payment
	audits   []audit
	readings []int                   // the GETs of clocks in World.commands
	watching map[int]watchedTransfer // by client
	auditor  *auditor                // or nil
	// mayForget reports whether a power failure may undo an acknowledged payment. It is nil if none can.
	mayForget func(payment) bool
}

// The first two accounts and lists have one slot, which half of the receipts share.
var (
	accounts = []string{"{b}0", "{b}1", "account2", "account3"}
	jobLists = []string{"{b}waiting", "{b}active", "done"}
	twins    = []string{"{b}twin", "twin1", "twin2"}    // always have one value
	clocks   = []string{"{b}clock", "clock1", "clock2"} // too, and it only grows
)

type payment struct {
	receipt string
	last    int // its last command in World.commands
}

// audit is a request that reads several keys.
type audit struct {
	last    int
	isRight func(reply []string) bool
}

// watchedTransfer is a transfer whose client has sent WATCH and two GET.
type watchedTransfer struct {
	from, to string
	conn     *clientConn
	last     int
}

const (
	// transferScript moves an amount by GET and SET, and takes a lease that soon expires.
	transferScript = `local a, b = redis.call('get', KEYS[1]) or 0, redis.call('get', KEYS[2]) or 0
		redis.call('set', KEYS[1], a - ARGV[1]) redis.call('set', KEYS[2], b + ARGV[1])
		return redis.call('set', '{b}lease', 1, 'nx', 'px', 40)`
	// payScript makes a payment, whose receipt it has not declared.
	payScript = `redis.call('decr', KEYS[1]) return redis.call('incr', ARGV[1])`
	// moveScript moves a job between lists that it has not declared.
	moveScript = `local job = redis.call('lpop', ARGV[1])
		if job then redis.call('rpush', ARGV[2], job) redis.call('pexpire', ARGV[2], 3600000) end`
)

var alwaysPrefer = flag.Bool("prefer", false, "give every run of the bank preferred primaries, instead of a third")

// bankConfig is strictConfig with more partitions, and with clients that keep their connections for WATCH.
func bankConfig(seed uint64) Config {
	c := strictConfig(seed)
	c.Partitions, c.Longest, c.Roam, c.Unrecorded = 1<<(seed/9%4), 1, false, true
	c.Delay = max(c.Delay, time.Second) // the least that operators can set
	if c.mayPrefer(); *alwaysPrefer {
		c.Preferred = drawPreferred(seed, c.Machines)
	}
	return c
}

func newBank(c Config) *bank {
	b := &bank{watching: make(map[int]watchedTransfer)}
	for i := range 60 { // a list of 20 has pages
		b.jobs = append(b.jobs, fmt.Sprintf("job%02d%s", i, strings.Repeat(".", int(c.Seed%2)*60)))
	}
	c.draw = b.draw
	b.strictRun = &strictRun{World: newWorld(c)}
	return b
}

func (b *bank) run() {
	defer b.close()
	if !b.form() || !b.fillLists() {
		return
	}
	for at := time.Duration(0); at < b.c.Plan.Length; at += 100 * time.Millisecond {
		b.allow(at, 6)
	}
	for _, f := range b.c.Plan.Strikes {
		b.allow(f.At-time.Duration(f.Draw>>20%3000)*time.Microsecond, 16)
	}
	for _, at := range b.c.Joins { // the partitions double in the next second
		for i := range time.Duration(20) {
			b.allow(at+i*60*time.Millisecond, 6)
		}
	}
	if b.audit(b.c.Plan.Length); b.runPlan() && b.endFaults() {
		b.verify()
	}
}

func (b *bank) fillLists() bool {
	if 2*b.clusterSize() <= len(b.machines) { // the client would take long to find a member
		b.pipeliners[0].home = b.anyUp(0)
	}
	commands := [][]string{{"quorum", "set", "strict"}}
	for i, list := range jobLists {
		commands = append(commands, append([]string{"rpush", list}, b.jobs[20*i:20*i+20]...))
	}
	return b.pipeliners[0].do(commands)
}

// drawPair draws two different keys. Half of the pairs have one slot.
func drawPair(r *rand.Rand, keys []string) (from, to string) {
	order := r.Perm([]int{2, len(keys)}[r.IntN(2)])
	return keys[order[0]], keys[order[1]]
}

func multi(commands ...[]string) [][]string {
	return slices.Concat([][]string{{"multi"}}, commands, [][]string{{"exec"}})
}

func each(command string, keys []string, args ...string) (commands [][]string) {
	for _, key := range keys {
		commands = append(commands, append([]string{command, key}, args...))
	}
	return commands
}

func (b *bank) draw(c *pipeliner) (commands [][]string) {
	if b.c.Mode != op.Strict {
		commands = [][]string{{"quorum", "set", "strict"}}
	}
	if rest := b.endWatched(c); rest != nil {
		return rest
	}
	return append(commands, b.drawRequest(c, len(b.commands)+len(commands))...)
}

// drawRequest returns the commands of a request, which begin at an index of World.commands.
func (b *bank) drawRequest(c *pipeliner, first int) (commands [][]string) {
	r := c.rand
	from, to := drawPair(r, accounts)
	source, target := drawPair(r, jobLists)
	read := func(commands [][]string, isRight func([]string) bool) [][]string {
		b.audits = append(b.audits, audit{first + len(commands) + 1, isRight})
		return multi(commands...)
	}
	plainly := func(name string, keys []string, isRight func([]string) bool) [][]string {
		b.audits = append(b.audits, audit{first, isRight})
		return [][]string{append([]string{name}, keys...)}
	}
	switch r.IntN(22) {
	case 0:
		return [][]string{{"eval", transferScript, "2", from, to, "7"}}
	case 1:
		return multi([]string{"decrby", from, "3"}, []string{"incrby", to, "3"})
	case 2, 3:
		b.watching[c.id] = watchedTransfer{from, to, c.conn, first + 2}
		return [][]string{{"watch", from, to}, {"get", from}, {"get", to}}
	case 4: // these run as a series
		for i := range 1 + first%3 {
			receipt := fmt.Sprint("receipt", len(b.payments))
			b.payments, commands = append(b.payments, payment{receipt, first + i}), append(commands, []string{"eval", payScript, "1", "{b}cash", receipt})
		}
		return commands
	case 5, 6:
		receipt := fmt.Sprint([]string{"{b}receipt", "receipt"}[r.IntN(2)], len(b.payments))
		b.payments = append(b.payments, payment{receipt, first + 3})
		return multi([]string{"decr", "{b}cash"}, []string{"incr", receipt})
	case 7:
		return [][]string{{"lmove", source, target, "left", "right"}}
	case 8:
		return [][]string{{"eval", moveScript, "0", source, target}}
	case 9: // writes of one key, on which transactions build
		return [][]string{{"lmove", source, source, "left", "right"}, {"incrby", from, "0"}}
	case 10:
		value := strconv.Itoa(first)
		return [][]string{{"mset", twins[0], value, twins[1], value, twins[2], value}, {"del", twins[0], twins[1], twins[2]}}[r.IntN(4)/3:][:1]
	case 11:
		return read(each("get", accounts), func(reply []string) bool { return sum(reply) == 0 })
	case 12:
		return read(each("llen", jobLists), func(reply []string) bool { return sum(reply) == len(b.jobs) })
	case 13:
		return plainly("mget", accounts, func(reply []string) bool { return sum(reply) == 0 })
	case 14:
		return plainly("exists", twins, func(reply []string) bool { return sum(reply)%len(twins) == 0 })
	case 15, 16:
		return multi(each("incr", clocks)...)
	case 17, 18, 19, 20:
		b.readings = append(b.readings, first)
		return [][]string{{"get", clocks[r.IntN(len(clocks))]}}
	}
	return read(each("get", twins), isOneValue)
}

// endWatched returns the transaction that follows a client's WATCH, or nil.
func (b *bank) endWatched(c *pipeliner) [][]string {
	w, found := b.watching[c.id]
	if delete(b.watching, c.id); !found || w.conn != c.conn {
		return nil
	}
	from, to := b.commands[w.last-1], b.commands[w.last]
	if outcome(from) != Acknowledged || outcome(to) != Acknowledged {
		return [][]string{{"unwatch"}}
	}
	return multi([]string{"set", w.from, strconv.Itoa(sum(replyWords(from)) - 5)}, []string{"set", w.to, strconv.Itoa(sum(replyWords(to)) + 5)})
}

// outcome is Command.Outcome, where a node that rejects the clock of another one has refused the command.
func outcome(c *Command) Outcome {
	if strings.HasPrefix(c.Reply, "-ERR another node refuses") {
		return Refused
	}
	return c.Outcome
}

func replyWords(c *Command) []string {
	_, text := resultOf(c)
	return strings.Fields(text)
}

// sum adds numbers. A missing key counts as 0.
func sum(numbers []string) (total int) {
	for _, word := range numbers {
		n, _ := strconv.Atoi(word)
		total += n
	}
	return total
}

func isOneValue(values []string) bool { return len(slices.Compact(values)) == 1 }

// verify checks the replies, and the keys after the faults. It reads without transactions, which would make
// leaders finish their journals.
func (b *bank) verify() {
	for _, a := range b.audits {
		if c := b.commands[a.last]; outcome(c) == Acknowledged && !a.isRight(replyWords(c)) {
			b.fail("atomic", "a transaction has seen a part of another one: %v", c)
		}
	}
	b.auditor.verify()
	if b.verifyClocks(); !b.awaitEmptyJournals() {
		return
	}
	receipts := []string{"{b}cash"}
	for _, p := range b.payments {
		receipts = append(receipts, p.receipt)
	}
	balances, paid, values := b.read(each("get", accounts)), b.read(each("get", receipts)), b.read(each("get", twins))
	jobs := b.read(each("lrange", jobLists, "0", "-1"))
	switch slices.Sort(jobs); {
	case b.failed():
	case sum(balances) != 0:
		b.fail("atomic", "the accounts have %v", balances)
	case sum(paid) != 0:
		b.fail("atomic", "the cash and the receipts are %v", paid)
	case !slices.Equal(jobs, b.jobs):
		b.fail("atomic", "the lists have %d of %d jobs: %.6s", len(jobs), len(b.jobs), jobs)
	case !isOneValue(values):
		b.fail("atomic", "the twins differ: %v", values)
	default:
		b.verifyPayments(paid[1:])
	}
}

// verifyClocks checks that no GET of a clock returns less than an earlier one of any clock.
func (b *bank) verifyClocks() {
	answered := slices.DeleteFunc(b.readings, func(i int) bool { return outcome(b.commands[i]) != Acknowledged })
	for n, i := range answered {
		for _, j := range answered[:n] {
			if early, late := b.commands[j], b.commands[i]; early.Done <= late.At && sum(replyWords(late)) < sum(replyWords(early)) {
				b.fail("atomic", "reads have seen a part of a transaction: %v, and then %v", early, late)
				return
			}
		}
	}
}

func (b *bank) verifyPayments(receipts []string) {
	for i, p := range b.payments {
		c, times := b.commands[p.last], sum(receipts[i:i+1])
		isForgotten := times == 0 && b.mayForget != nil && b.mayForget(p)
		if right := map[Outcome]bool{Acknowledged: times == 1 || isForgotten, Refused: times == 0, Unknown: times <= 1}; !right[outcome(c)] {
			b.fail("atomic", "%s was paid %d times: %v", p.receipt, times, c)
		}
	}
}

// awaitEmptyJournals waits until the nodes have finished all runs by themselves.
func (b *bank) awaitEmptyJournals() bool {
	hasEntries := func(m *machine) bool {
		if m.out {
			return false
		}
		disk, err := m.contents()
		return err == nil && disk.entries > 0
	}
	for end := time.Now().Add(20 * time.Second); slices.ContainsFunc(b.machines, hasEntries); b.runFor(time.Second) {
		if time.Now().After(end) {
			b.noteLogs()
			b.fail("finished", "journals keep their entries")
			return false
		}
	}
	return true
}

// read returns the words of the replies to commands. It repeats them while calls between nodes time out whose
// messages were dropped.
func (b *bank) read(commands [][]string) (words []string) {
	c := b.pipeliners[0]
	for end := time.Now().Add(10 * time.Second); !b.failed(); b.runFor(time.Second) {
		if c.conn == nil && !b.await(time.Minute, "a client to connect", c.connect) {
			break
		}
		c.send(append([][]string{{"quorum", "set", "strict"}}, commands...))
		sent := b.commands[len(b.commands)-len(commands):]
		b.await(time.Minute, "the last replies", func() bool { return b.outstanding() == 0 })
		i := slices.IndexFunc(sent, func(read *Command) bool { return outcome(read) != Acknowledged })
		if i < 0 {
			for _, read := range sent {
				words = append(words, replyWords(read)...)
			}
			break
		}
		if time.Now().After(end) {
			b.noteLogs()
			b.fail("available", "after the faults: %.200s", sent[i])
		}
	}
	return words
}
