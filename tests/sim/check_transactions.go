package sim

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/anishathalye/porcupine"
	"github.com/tidwall/redcon"

	"kvstore/tests/linear"
)

// transaction is what a pipeliner has asked to happen atomically: the commands between MULTI and EXEC,
// or a single command.
type transaction struct {
	end      *Command   // EXEC, or the single command
	commands []*Command // without MULTI and EXEC
	replies  []string   // one for each command; nil unless it has committed
	watched  *Command   // the GET between WATCH and MULTI, or nil
}

// mayHaveRun reports whether the client knows nothing of the outcome.
func (t *transaction) mayHaveRun() bool { return t.end.Outcome == Unknown }

// transactionsOf groups the commands of pipeliners by transaction, and these by family.
func transactionsOf(commands []*Command) map[string][]*transaction {
	families := make(map[string][]*transaction)
	t, queueing := new(transaction), false
	for _, c := range commands { // the commands of a pipeline follow each other
		switch name := c.name(); {
		case name == "watch" || name == "multi":
			queueing = name == "multi"
			continue
		case name == "get" && !queueing:
			t.watched = c
			continue
		case name == "exec" || name == "eval":
			for i := 4; i < len(c.Words); i += 2 { // see appendScript
				inner := *c
				inner.Words = []string{"append", c.Words[i], c.Words[i+1]}
				t.commands = append(t.commands, &inner)
			}
			if _, reply := redcon.ReadNextRESP([]byte(c.Reply)); reply.Type == redcon.Array {
				reply.ForEach(func(r redcon.RESP) bool { t.replies = append(t.replies, string(r.Raw)); return true })
			}
		case queueing:
			t.commands = append(t.commands, c)
			continue
		default:
			if t.commands = []*Command{c}; c.Outcome == Acknowledged {
				t.replies = []string{c.Reply}
			}
		}
		t.end = c
		family, _ := placeInFamily(t.commands[0].Words[1])
		families[family] = append(families[family], t)
		t, queueing = new(transaction), false
	}
	return families
}

// verifyTransactions checks the replies to pipeliners that send transactions.
func verifyTransactions(m *model, commands []*Command, note func(invariant string, err error)) {
	families := transactionsOf(commands)
	for _, family := range slices.Sorted(maps.Keys(families)) {
		note("watched", checkWatched(families[family]))
		note("serializable", checkSerializable(m, families[family]))
	}
}

// checkWatched checks that no transaction has committed over a write that its client had not seen. Its
// first command reads the watched key again.
func checkWatched(all []*transaction) error {
	for _, t := range all {
		if t.watched != nil && t.watched.Outcome == Acknowledged && t.replies != nil && t.replies[0] != t.watched.Reply {
			return fmt.Errorf("EXEC ran although the watched key had changed:\n%s", listCommands([]*Command{t.watched, t.end}))
		}
	}
	return nil
}

// familyState is the state of checkSerializable.
type familyState struct {
	keys [familySize]entry
	last [maxClients][familySize]int // the last committed transaction of each client on each key
}

// apply runs the transaction, and reports whether the model gives its replies.
func (t *transaction) apply(m *model, state familyState) (bool, familyState) {
	for i, c := range t.commands {
		parts, gather := m.parts(c.Words)
		replies := make([][]byte, len(parts))
		for j := range parts {
			_, at := placeInFamily(parts[j].key)
			replies[j], state.keys[at] = state.keys[at].run(&parts[j])
			if last := &state.last[c.Client][at]; t.replies != nil {
				if *last > t.end.ID {
					return false, state
				}
				*last = t.end.ID
			}
		}
		if t.replies != nil && t.replies[i] != string(gather(replies)) {
			return false, state
		}
	}
	return true, state
}

// checkSerializable checks that there is an order of whole transactions in which the model gives their
// replies. Each takes effect between its call and its return, and those of a client on a key keep their
// order. A refused or aborted one has no effect.
func checkSerializable(m *model, all []*transaction) error {
	var history []porcupine.Operation
	var commands []*Command
	for _, t := range all {
		if commands = append(commands, t.commands...); t.end.name() == "exec" {
			commands = append(commands, t.end)
		}
		if t.replies != nil || t.mayHaveRun() {
			history = append(history, porcupine.Operation{ClientId: t.end.Client, Input: t, Call: t.end.Call, Return: t.end.Return})
		}
	}
	model := porcupine.Model{
		Init: func() any { return familyState{} },
		Step: func(state, step, _ any) (bool, any) { return step.(*transaction).apply(m, state.(familyState)) },
	}
	// Each step with an unknown outcome doubles the search, and most of those that no reply shows have
	// not run.
	if likely := withoutUnseen(history); len(likely) < len(history) && linear.Search(model, likely, checkTimeout) == porcupine.Ok {
		return nil
	}
	switch linear.Search(model, history, checkTimeout) {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return fmt.Errorf("not decided in %v", checkTimeout)
	}
	return fmt.Errorf("no order of whole transactions explains the replies:\n%s", listCommands(commands))
}

// withoutUnseen returns the history without the steps that may not have run, and whose values no reply has.
func withoutUnseen(history []porcupine.Operation) []porcupine.Operation {
	seen := make(map[string]bool)
	for _, o := range history {
		for _, reply := range o.Input.(*transaction).replies {
			for _, value := range writtenValue.FindAllString(reply, -1) {
				seen[value] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(history), func(o porcupine.Operation) bool {
		s := o.Input.(*transaction)
		return s.replies == nil && !slices.ContainsFunc(s.commands, func(c *Command) bool {
			return slices.ContainsFunc(c.Words, func(word string) bool { return seen[word] })
		})
	})
}

// writtenValue matches the values that pipeliners write.
var writtenValue = regexp.MustCompile(`x\d+\.\d+`)
