package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// pausesAndLeaving pauses one machine at a time. Its clients give up, close their connections and go on at
// another machine. Clocks agree, so a write that ran before the pause loses to all later ones.
func pausesAndLeaving(c *Config, r *rand.Rand) {
	pausesAndRepeats(c, r)
	c.Scenario, c.Patient, c.Skew = leavingClients{}, false, 0
	c.FaultBetween[0] = replyTimeout - 100*time.Millisecond
	if r.IntN(2) == 0 { // no lease lapses in these pauses
		c.ReplyTimeout = time.Duration(220+r.IntN(200)) * time.Millisecond
		c.FaultBetween = [2]time.Duration{c.ReplyTimeout, replyTimeout}
	}
}

// leavingProfile takes a part of the seeds of "pauses and repeats", so that other seeds keep their profiles.
func leavingProfile() profile { return profile{"pauses and leaving", pausesAndLeaving} }

// leavingClients is a scenario in which each client sets its key to rising numbers, in several ways, and
// reads it. No read may return less than the last acknowledged number.
type leavingClients struct{}

func (leavingClients) begin(*World) bool { return true }

func (leavingClients) draw(c *pipeliner) (reads [][]string) {
	if c.w.ending {
		for i := range c.keys + 1 {
			reads = append(reads, []string{"get", fmt.Sprintf("p%d.%d.0", c.id, i)})
		}
		return reads
	}
	c.home = c.w.machines[c.rand.IntN(len(c.w.machines))] // for its next connection
	ways := []string{"get K", "set K V", "set K V", "get K;set K V", "mset K V", "multi;set K V;exec"}
	way := ways[c.rand.IntN(len(ways))]
	switch c.values++; {
	case c.last != nil && c.last.Outcome != Acknowledged:
		way = "set K V"
		c.w.sendMore()
	case c.uncertain: // further writes of the key would hide a late one
		c.keys, c.uncertain = c.keys+1, false
	}
	return commandsOf(strings.NewReplacer("K", c.key(0), "V", fmt.Sprintf("%06d", c.values)).Replace(way))
}

func (leavingClients) check(r *Result) (string, error) {
	sent, acknowledged := make(map[int]*Command), make(map[string]*Command)
	for _, c := range r.Commands {
		if strings.HasSuffix(c.name(), "set") {
			sent[c.Client] = c
		}
		switch last := acknowledged[c.Words[len(c.Words)-1]]; {
		case c.Outcome != Acknowledged, c.name() == "multi":
		case strings.HasSuffix(c.Reply, "+OK\r\n"):
			acknowledged[sent[c.Client].Words[1]] = sent[c.Client]
		case c.name() == "get" && last != nil && c.Reply < "$6\r\n"+last.Words[2]:
			around := commandsAround(r.Commands, slices.Index(r.Commands, c), c.Words[1])
			return "left", fmt.Errorf("client %d got %q after it had written %s:\n%s", c.Client, c.Reply, last.Words[2], listCommands(around))
		}
	}
	return "left", nil
}
