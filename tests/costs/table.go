package costs

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The columns of the table.
const (
	Messages = iota
	Records
	RoundTrips
	Runs
	LogBytes
	Allocations
	columns
)

// Cost is the mean cost of an operation, on all nodes together.
type Cost [columns]float64

// Row is a line of the table.
type Row struct {
	Name string // of the operation and the situation
	Cost Cost
}

// Table is the content of costs.txt.
type Table []Row

// measure is the heading of a column. A cost may differ from the file by a share, or by slack if that is more.
type measure struct {
	name         string
	share, slack float64
}

// allocationSlack is less than one allocation at one of the three soft primaries.
const allocationSlack = 0.3

func measures() [columns]measure {
	return [columns]measure{{name: "messages"}, {name: "records"}, {name: "round trips"}, {name: "runs"},
		{"bytes of log", 0.02, 0}, {"allocations", 0.02, allocationSlack}}
}

const introduction = `# The mean cost of one operation in a cluster of three nodes, on all nodes together. operations.go has the commands.
# Each node is the soft primary of a third of the keys. The client waits for each reply, so nothing is shared.
# The rows "redis" have the one partition of that profile, and a client whose node does not lead it.
# With four nodes it has four partitions. Values on disk have 2 KB. Several commands are one pipeline.
#
# messages      between nodes, with those that follow the reply; without those sent by the clock, such as pings
# records       operations in the logs: objects, pages, hints, entries of journals and changes of key counts
# round trips   between nodes, until the client has its reply
# runs          of the program of a transaction or script
# allocations   on the heap, from the session to the log; without sockets
#
# A test fails if a count changes at all, or if bytes or allocations change by more than 2 % (and 0.3 allocations).
# To accept a change: go test -tags invariants ./tests/sim -run '^TestCosts$' -update

`

// nameWidth is the width of the first column.
const nameWidth = 32

// String returns the text of the file.
func (t Table) String() string {
	text := fmt.Appendf(nil, "%s%-*s", introduction, nameWidth, "#")
	for _, m := range measures() {
		text = fmt.Appendf(text, "%14s", m.name)
	}
	for _, row := range t {
		text = fmt.Appendf(text, "\n%-*s", nameWidth, row.Name)
		for _, value := range row.Cost {
			text = fmt.Appendf(text, "%14.2f", value)
		}
	}
	return string(text) + "\n"
}

// Parse reads the text of the file.
func Parse(text string) (t Table, err error) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		if len(words) <= columns {
			return nil, fmt.Errorf("the line %q is too short", line)
		}
		row := Row{Name: strings.Join(words[:len(words)-columns], " ")}
		for i, word := range words[len(words)-columns:] {
			if row.Cost[i], err = strconv.ParseFloat(word, 64); err != nil {
				return nil, fmt.Errorf("%s: %w", row.Name, err)
			}
		}
		t = append(t, row)
	}
	return t, nil
}

// Differences describes where the measured costs leave the pinned ones. A cost that has shrunk counts too, because
// it could otherwise grow back unnoticed.
func Differences(pinned, measured Table) (found []string) {
	if !slices.EqualFunc(pinned, measured, func(a, b Row) bool { return a.Name == b.Name }) {
		return []string{"the file has other rows than those measured"}
	}
	for i, row := range measured {
		for column, m := range measures() {
			was, is := pinned[i].Cost[column], math.Round(row.Cost[column]*100)/100
			if allowed := max(was*m.share, m.slack); is > was+allowed {
				found = append(found, fmt.Sprintf("%s: %s have grown from %v to %v", row.Name, m.name, was, is))
			} else if is < was-allowed {
				found = append(found, fmt.Sprintf("%s: %s have shrunk from %v to %v", row.Name, m.name, was, is))
			}
		}
	}
	return found
}
