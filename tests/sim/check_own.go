package sim

import (
	"fmt"
	"slices"
	"strings"
)

// CheckOwn compares the replies to a client's commands with those of the model, in the order in
// which the client sent them. Only this client writes the keys. A command with an unknown outcome
// may take effect at any later time, or never.
func CheckOwn(m *model, commands []*Command) error { return checkOwn(m, commands, false) }

// checkOwn is CheckOwn. If writesSettle is true, a command with an unknown outcome takes effect before
// the next acknowledged write of its key, or never.
func checkOwn(m *model, commands []*Command, writesSettle bool) error {
	keys := make(map[string]*keyStates)
	for i, c := range commands {
		if c.Outcome == Refused {
			continue
		}
		parts, gather := m.parts(c.Words)
		var replies [][]byte
		certain := true
		for j := range parts {
			p := &parts[j]
			b := keys[p.key]
			if b == nil {
				b = &keyStates{states: map[state]bool{{}: true}}
				keys[p.key] = b
			}
			if c.Outcome == Unknown {
				if p.op.Write {
					b.open, b.until = append(b.open, p), 0
				}
				continue
			}
			certain = certain && len(b.states) == 1 && len(b.open) == 0
			switch {
			case len(b.open) > maxOpen:
				certain = false
			case len(parts) == 1:
				if want := b.learn(c, p, gather); len(want) > 0 {
					return fmt.Errorf("client %d got %q for %q, want %s; commands around it:\n%s", c.Client, c.Reply, strings.Join(c.Words, " "),
						strings.Join(want, " or "), listCommands(commandsAround(commands, i, p.key)))
				}
				if writesSettle && p.op.Write {
					b.settle()
				}
			default:
				replies = append(replies, b.run(p))
			}
		}
		if c.Outcome == Acknowledged && len(parts) > 1 && certain {
			if want := gather(replies); !sameReply(c.name(), c.Reply, want) {
				return fmt.Errorf("client %d got %q for %q, want %q; commands around it:\n%s", c.Client, c.Reply, strings.Join(c.Words, " "),
					want, listCommands(commandsAround(commands, i, parts[0].key)))
			}
		}
	}
	return nil
}

// maxOpen is the maximum number of commands with an unknown outcome for which a key is still
// checked. Each of them doubles the possible states.
const maxOpen = 8

// keyStates is the set of possible states of a key.
type keyStates struct {
	states map[state]bool
	open   []*part // commands with an unknown outcome

	// Reads that were sent together run concurrently, so the second may see fewer effects of open
	// commands than the first.
	before map[state]bool // possible states when the first of these reads began
	until  int64          // time of the last reply to these reads; 0 if there are none
}

// state is one possible state.
type state struct {
	entry
	done uint16 // bit set of the commands in keyStates.open that have taken effect
}

// spread adds the states that the open commands may have produced by now.
func (b *keyStates) spread() {
	var queue []state
	for s := range b.states {
		queue = append(queue, s)
	}
	for len(queue) > 0 {
		s := queue[0]
		queue = queue[1:]
		for i, p := range b.open {
			if s.done>>i&1 != 0 {
				continue
			}
			_, left := s.entry.run(p)
			if next := (state{left, s.done | 1<<i}); !b.states[next] {
				b.states[next] = true
				queue = append(queue, next)
			}
		}
	}
}

// settle ends the time in which the open commands may take effect.
func (b *keyStates) settle() {
	settled := make(map[state]bool)
	for s := range b.states {
		settled[state{entry: s.entry}] = true
	}
	b.states, b.open = settled, nil
}

// run applies a command to all states and returns its reply in one of them.
func (b *keyStates) run(p *part) (reply []byte) {
	if b.spread(); p.op.Write {
		b.until = 0
	}
	after := make(map[state]bool)
	for s := range b.states {
		out, next := s.entry.run(p)
		after[state{next, s.done}] = true
		reply = out
	}
	b.states = after
	return reply
}

// learn applies an acknowledged command and keeps the states that explain its reply. If there are
// none, it returns the possible replies.
func (b *keyStates) learn(c *Command, p *part, gather func([][]byte) []byte) (want []string) {
	b.spread()
	if p.op.Write {
		b.until = 0
	} else if c.Call < b.until {
		return b.learnBeside(c, p, gather)
	} else {
		b.before, b.until = b.states, c.Return
	}
	after := make(map[state]bool)
	for s := range b.states {
		out, next := s.entry.run(p)
		out = gather([][]byte{out})
		if sameReply(c.name(), c.Reply, out) {
			after[state{next, s.done}] = true
		} else if text := fmt.Sprintf("%q", out); len(want) < 5 {
			want = append(want, text)
		}
	}
	if len(after) == 0 {
		return want
	}
	b.states = after
	return nil
}

// learnBeside is like learn, for a read that was sent before the reply to an earlier read.
func (b *keyStates) learnBeside(c *Command, p *part, gather func([][]byte) []byte) (want []string) {
	b.until = max(b.until, c.Return)
	after := make(map[state]bool)
	for s := range b.before {
		out, _ := s.entry.run(p)
		out = gather([][]byte{out})
		if !sameReply(c.name(), c.Reply, out) {
			want = append(want, fmt.Sprintf("%q", out))
			continue
		}
		for later := range b.states {
			if s.done&^later.done == 0 {
				after[later] = true
			}
		}
	}
	if len(after) == 0 {
		return want[:min(len(want), 5)]
	}
	b.states = after
	return nil
}

// commandsAround returns the commands on a key near a position.
func commandsAround(commands []*Command, at int, key string) (some []*Command) {
	const before, after = 12, 3
	first := at
	for n := 0; first > 0 && n < before; first-- {
		if hasKey(commands[first-1], key) {
			n++
		}
	}
	for i := first; i < len(commands) && len(some) <= before+after; i++ {
		if hasKey(commands[i], key) {
			some = append(some, commands[i])
		}
	}
	return some
}

// hasKey reports whether the arguments of a command include a key.
func hasKey(c *Command, key string) bool {
	return slices.Contains(c.Words[1:], key)
}

func listCommands(commands []*Command) string {
	var b strings.Builder
	for _, c := range commands {
		fmt.Fprintln(&b, c)
	}
	return b.String()
}
