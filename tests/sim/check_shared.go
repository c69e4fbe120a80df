package sim

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"kvstore/tests/linear"
)

// Promise selects the guarantee that shared keys are checked for.
type Promise uint8

const (
	// Linearizable: all commands are linearizable, in the order of each connection.
	Linearizable Promise = iota
	// UniqueNumbers: every INCR counts exactly once, and no two reply the same number.
	UniqueNumbers
	// OneWinner: only one SETNX succeeds.
	OneWinner
	// NeverMissing: the key exists from the first write on.
	NeverMissing
)

// String names the invariant.
func (p Promise) String() string { return [...]string{"shared", "numbers", "winner", "missing"}[p] }

// SharedKey is a key that all pipeliners work on.
type SharedKey struct {
	Name     string
	Patterns []string // see fillPattern
	Promise  Promise
	Renewed  time.Duration // how often the key changes its name; 0: never
}

// name returns the current name of the key.
func (k *SharedKey) name(w *World) string {
	if k.Renewed == 0 {
		return k.Name
	}
	return fmt.Sprintf("%s.%d", k.Name, time.Since(w.began)/k.Renewed)
}

// is reports whether a key is one of the names of k.
func (k *SharedKey) is(key string) bool {
	name, _, _ := strings.Cut(key, ".")
	return name == k.Name
}

// CheckShared checks the commands on one shared key. present says that all machines were up during
// the run. Guarantees that relate the replies of several clients hold only then.
func CheckShared(m *model, k *SharedKey, commands []*Command, present bool) error {
	switch k.Promise {
	case UniqueNumbers:
		if err := CheckNumbers(commands); present && err != nil {
			return err
		}
		return CheckSum(commands)
	case OneWinner:
		if present {
			return CheckWinner(commands)
		}
	case NeverMissing:
		return CheckNeverMissing(commands)
	case Linearizable:
		if present {
			return CheckOrdered(m, commands)
		}
	}
	return nil
}

// CheckNumbers checks that no two INCRs replied the same number.
func CheckNumbers(commands []*Command) error {
	got := make(map[string]*Command)
	for _, c := range commands {
		if c.name() != "incr" || c.Outcome != Acknowledged {
			continue
		}
		if other := got[c.Reply]; other != nil {
			return fmt.Errorf("two INCRs replied the same number:\n%s", listCommands([]*Command{other, c}))
		}
		got[c.Reply] = c
	}
	return nil
}

// CheckSum checks that the last GET includes each INCR acknowledged before it, and none that began
// after it. Earlier reads may miss increments made at other replicas. The last read comes after all
// replicas have become equal.
func CheckSum(commands []*Command) error {
	var last *Command
	for _, c := range commands {
		if c.name() == "get" && c.Outcome == Acknowledged {
			last = c
		}
	}
	if last == nil {
		return nil
	}
	least, most := 0, 0
	for _, c := range commands {
		if c.name() != "incr" || c.Outcome == Refused || c.Call > last.Return {
			continue
		}
		if most++; c.Return < last.Call {
			least++
		}
	}
	n := 0
	if value, found := parseBulk(last.Reply); found {
		if _, err := fmt.Sscan(value, &n); err != nil {
			return fmt.Errorf("%v is not a number: %w", last, err)
		}
	}
	if n < least || n > most {
		return fmt.Errorf("%d increments were acknowledged and %d sent, but the counter is %d:\n%v", least, most, n, last)
	}
	return nil
}

// CheckWinner checks that at most one SETNX succeeded.
func CheckWinner(commands []*Command) error {
	var winner *Command
	for _, c := range commands {
		if c.name() != "setnx" || c.Reply != ":1\r\n" {
			continue
		}
		if winner != nil {
			return fmt.Errorf("two SETNXs succeeded:\n%s", listCommands([]*Command{winner, c}))
		}
		winner = c
	}
	return nil
}

// CheckNeverMissing checks that a key exists for every command that began after the first
// acknowledged write. No command in these histories deletes the key.
func CheckNeverMissing(commands []*Command) error {
	var written *Command // the write that was acknowledged first
	for _, c := range commands {
		creates := c.Outcome == Acknowledged && slices.Contains([]string{"set", "append", "sadd"}, c.name()) && c.Reply[0] != '$'
		if creates && (written == nil || c.Return < written.Return) {
			written = c
		}
	}
	for _, c := range commands {
		if written == nil || c.Call < written.Return || c.Outcome != Acknowledged {
			continue
		}
		missing := false
		switch c.name() {
		case "get", "getset":
			missing = c.Reply == "$-1\r\n"
		case "set":
			missing = len(c.Words) > 3 && (c.Words[3] == "nx") == (c.Reply == "+OK\r\n")
		case "setnx":
			missing = c.Reply == ":1\r\n"
		case "exists", "strlen", "scard":
			missing = c.Reply == ":0\r\n"
		case "append":
			missing = parseIntReply([]byte(c.Reply)) <= int64(len(c.Words[2]))
		}
		if missing {
			return fmt.Errorf("an existing key was reported missing:\n%s", listCommands([]*Command{written, c}))
		}
	}
	return nil
}

// maxClients is the maximum number of clients in CheckOrdered.
const maxClients = 8

// keyProgress is the state of CheckOrdered: the key, and the number of writes of each client that
// have taken effect.
type keyProgress struct {
	entry
	next [maxClients]uint16
}

// CheckOrdered checks that there is an order of all commands on a key in which the model gives
// their replies. Each command takes effect between its call and its return. The writes of a client
// keep their order. Reads between the same two writes of a client may change their order, because a
// session runs them concurrently.
func CheckOrdered(m *model, commands []*Command) error {
	switch checkOrderUntil(m, commands, Never) {
	case porcupine.Unknown:
		return fmt.Errorf("linearizability not decided in %v", checkTimeout)
	case porcupine.Ok:
		return nil
	}
	byReturn := slices.SortedFunc(slices.Values(commands), func(a, b *Command) int { return cmp.Compare(a.Return, b.Return) })
	first := sort.Search(len(byReturn)-1, func(i int) bool { return checkOrderUntil(m, commands, byReturn[i].Return) == porcupine.Illegal })
	end := byReturn[first]
	around := slices.DeleteFunc(slices.Clone(commands), func(c *Command) bool { return c.Call > end.Return || c.Return < end.Call-100 })
	return fmt.Errorf("not linearizable: no order explains the replies up to command %d:\n%s", end.ID, listCommands(around))
}

// checkOrderUntil searches for an order that explains the replies known at a logical time.
func checkOrderUntil(m *model, commands []*Command, at int64) porcupine.CheckResult {
	type step struct {
		part
		command *Command
		known   bool
		number  uint16 // number of known writes that its client sent before it
	}
	model := porcupine.Model{
		Init: func() any { return keyProgress{} },
		Step: func(s, in, _ any) (bool, any) {
			now, do := s.(keyProgress), in.(*step)
			reply, next := now.entry.run(&do.part)
			now.entry = next
			if !do.known {
				return true, now
			}
			if now.next[do.command.Client] != do.number {
				return false, now
			}
			if do.op.Write {
				now.next[do.command.Client]++
			}
			return sameReply(do.command.name(), do.command.Reply, reply), now
		},
	}
	var history []porcupine.Operation
	var count [maxClients]uint16
	for _, c := range commands {
		parts, _ := m.parts(c.Words)
		s := &step{part: parts[0], command: c, known: c.Outcome == Acknowledged && c.Return <= at, number: count[c.Client]}
		if c.Outcome == Refused || c.Call > at || !s.known && !s.op.Write {
			continue
		}
		o := porcupine.Operation{ClientId: c.Client, Input: s, Call: c.Call, Return: Never}
		if s.known {
			if s.op.Write {
				count[c.Client]++
			}
			o.Return = c.Return
		}
		history = append(history, o)
	}
	return linear.Search(model, history, checkTimeout)
}

// parseBulk parses a bulk string. It returns false for a null reply.
func parseBulk(reply string) (string, bool) {
	_, text, found := strings.Cut(strings.TrimSuffix(reply, "\r\n"), "\r\n")
	return text, found
}
