package raft

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvstore/cluster/ring"
)

var update = flag.Bool("update", false, "write the transcripts in testdata anew")

// TestConversations plays the files in testdata, whose language testdata/README.md describes.
func TestConversations(t *testing.T) {
	for name, text := range conversations(t) {
		t.Run(name, func(t *testing.T) {
			got, failure := play(text, Testing{})
			switch {
			case failure != "":
				t.Errorf("%s\n%s", got, failure)
			case *update:
				if err := os.WriteFile(filepath.Join("testdata", name), []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			case got != text:
				t.Errorf("the transcript has changed; if it is right, run with -update:\n%s", got)
			}
		})
	}
}

// conversations returns the texts by the names of their files.
func conversations(t *testing.T) map[string]string {
	paths, _ := filepath.Glob("testdata/*.txt") // the pattern is valid
	if len(paths) == 0 {
		t.Fatal("there is no conversation")
	}
	texts := map[string]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts[filepath.Base(path)] = string(text)
	}
	return texts
}

// conversation is a world that follows commands.
type conversation struct {
	*world
	switches   Testing
	transcript strings.Builder
	held       []packet
	writes     int
	forwarded  write // the last one
}

// play returns a text with its indented lines made anew, and the check or assertion that has failed, or "".
func play(text string, switches Testing) (transcript, failure string) {
	c := &conversation{switches: switches}
	failure = caught(func() {
		for line := range strings.Lines(text) {
			if strings.HasPrefix(line, "  ") {
				continue
			}
			c.transcript.WriteString(line)
			if words := strings.Fields(line); len(words) > 0 && words[0] != "#" && words[0] != "without" {
				c.obey(line)
			}
		}
	})
	return c.transcript.String(), failure
}

// obey carries out the commands of a line.
func (c *conversation) obey(line string) {
	line, isQuiet := strings.CutPrefix(line, "quietly ")
	for command := range strings.SplitSeq(line, ",") {
		words := strings.Fields(command)
		if words[0] == "replicas" {
			c.reset(words[1:])
			continue
		}
		if c.out = &c.transcript; isQuiet {
			c.out = nil
		}
		if len(words[0]) == 1 {
			c.act(c.named(words[0]), words[1], words[2:])
		} else {
			c.direct(words[0], words[1:])
		}
		c.endTurn()
	}
}

func (c *conversation) reset(args []string) {
	config := Config{FlushesLazily: slices.Contains(args, "lazy"), MessageSize: 1 << 20, Window: 1 << 20, Testing: c.switches}
	if slices.Contains(args, "small") {
		config.MessageSize = 1
	}
	if slices.Contains(args, "narrow") {
		config.MessageSize, config.Window = 1, 2*entryOverhead
	}
	replicas, spares := number(args[0]), 0
	if at := slices.Index(args, "of"); at >= 0 {
		spares = number(args[at+1]) - replicas
	}
	c.world, c.held, c.writes = newWorld(replicas, spares, config), nil, 0
}

func number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		panic(err)
	}
	return n
}

func (c *conversation) named(name string) *machine { return c.machine(ring.NodeID(name[0] - 'a' + 1)) }

// namedOrAll returns the machines with some names, or all without any name.
func (c *conversation) namedOrAll(names []string) []*machine {
	return slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return len(names) > 0 && !slices.Contains(names, m.name()) })
}

func keysOf(names []string) (s keySet) {
	for _, name := range names {
		s |= 1 << strings.Index(keyNames, name)
	}
	return s
}

func (c *conversation) endTurn() {
	for _, m := range c.machines {
		if !m.isDown {
			m.ready()
			m.endReads()
			m.checkStore()
		}
	}
}

func (c *conversation) newWrite(m *machine, keys []string) write {
	c.writes++
	return write{term: m.Term(), since: m.Commit(), effect: effect{keys: keysOf(keys), value: c.writes}}
}

// act is a command for one machine.
func (c *conversation) act(m *machine, verb string, args []string) {
	switch verb {
	case "campaign":
		m.Campaign()
	case "tick":
		m.Repeat()
	case "flush":
		m.flush()
	case "apply":
		for m.apply() {
		}
		m.reportApplied()
	case "salvaged", "whole":
		m.SetSalvaged(verb == "salvaged")
	case "trim":
		m.Trim(0)
	case "write":
		m.begin(c.newWrite(m, args))
		m.propose()
	case "begin":
		m.begin(c.newWrite(m, args))
	case "propose":
		m.propose()
	case "forward":
		c.forwarded = c.newWrite(m, args)
		c.send(m, packet{Message: Message{To: m.Leader()}, write: new(c.forwarded)})
	case "retry":
		c.forwarded.isRetry, c.forwarded.term = true, m.Term()
		c.send(m, packet{Message: Message{To: m.Leader()}, write: new(c.forwarded)})
	case "read":
		m.beginRead(keysOf(args))
	case "vouch":
		m.vouch(strings.Index(keyNames, args[0]))
	case "list":
		m.list()
	case "horizon":
		if _, err := m.ProposeHorizon(c.tick(), nil); err != nil {
			panic(err)
		}
	case "repair":
		if !m.pull(c.named(args[2]), strings.Index(keyNames, args[0]), false) {
			c.tell(m, "takes no record yet")
		}
	case "ring":
		c.changeRing(args)
		m.adopt()
	case "double":
		c.double()
		m.adopt()
	case "adopt":
		m.adopt()
	case "leave":
		m.leave()
	case "compare":
		c.compare(m, args)
	default:
		c.harm(m, verb, args)
	}
}

// compare takes some steps of a comparison, or all.
func (c *conversation) compare(m *machine, args []string) {
	left := -1
	if len(args) > 0 {
		left = number(args[0])
	}
	if m.comparison == nil {
		if m.compare(); m.comparison == nil {
			c.tell(m, "compares nothing")
			return
		}
		for _, source := range m.comparison.Sources {
			c.tell(m, "compares with %s", nameOf(source.ID))
		}
	}
	for ; left != 0 && m.comparison != nil; left-- {
		m.compare()
	}
}

// harm is a fault of one machine, or its end.
func (c *conversation) harm(m *machine, verb string, args []string) {
	switch verb {
	case "kill":
		c.kill(m)
	case "power":
		c.cutPower(m, 0)
	case "wipe":
		c.wipe(m)
	case "forget":
		c.wipe(m)
		m.disk.state.Standing, c.hasForked = Votes, true
	case "damage":
		c.damage(m, strings.Index(keyNames, args[0]))
	case "start":
		m.start()
		for _, other := range c.reachedBy(m) {
			c.connect(m, other)
		}
	default:
		panic(fmt.Errorf("no machine can %s", verb))
	}
}

// direct is a command for the network or for several machines.
func (c *conversation) direct(verb string, args []string) {
	switch verb {
	case "deliver":
		c.deliverSome(args)
	case "talk", "run":
		c.runAmong(c.namedOrAll(args), verb == "run")
	case "ring":
		c.changeRing(args)
		for _, m := range c.machines {
			m.adopt()
		}
	case "drop":
		c.packets = nil
	case "hold":
		c.held, c.packets = c.packets, nil
	case "release":
		c.packets, c.held = append(c.packets, c.held...), nil
	case "cut":
		for _, other := range c.namedOrAll(args[1:]) {
			c.cut(c.named(args[0]), other)
		}
	case "link":
		clear(c.isCut)
	case "heal":
		clear(c.isCut)
		c.connectAll()
	case "blackout":
		c.blackOut(func(*machine) int { return 0 })
		for _, m := range c.machines {
			m.start()
		}
		c.connectAll()
	case "collect":
		if !c.collect() && c.out != nil {
			fmt.Fprintln(c.out, "  no tombstone may go")
		}
	case "status":
		for _, m := range c.namedOrAll(args) {
			c.tell(m, "%s", showStatus(m))
		}
	default:
		panic(fmt.Errorf("there is no command %s", verb))
	}
}

// changeRing makes a ring with the named replicas. A name with + is the partner, and one with - is dead.
func (c *conversation) changeRing(names []string) {
	next := placement{dead: slices.Clip(c.ring.dead), doublings: c.ring.doublings}
	for _, name := range names {
		switch id := c.named(strings.TrimLeft(name, "+-")).id; name[0] {
		case '+':
			next.partner = id
		case '-':
			next.dead = append(next.dead, id)
		default:
			next.replicas = append(next.replicas, id)
		}
	}
	c.setRing(next)
}

// deliverSome delivers the waiting packets from one machine to another, or the first ones of them.
func (c *conversation) deliverSome(args []string) {
	from, to, left := c.named(args[0]), c.named(args[1]), -1
	if len(args) > 2 {
		left = number(args[2])
	}
	waiting := c.packets
	c.packets = nil
	for _, p := range waiting {
		if p.From == from.id && p.To == to.id && left != 0 {
			left--
			c.deliver(p)
		} else {
			c.packets = append(c.packets, p)
		}
	}
}

// runAmong lets some machines exchange messages and flush until they are quiet. All other messages are lost.
func (c *conversation) runAmong(machines []*machine, applies bool) {
	machines = slices.DeleteFunc(machines, func(m *machine) bool { return m.isDown })
	isAmong := func(id ring.NodeID) bool { return slices.Contains(machines, c.machine(id)) }
	for isBusy := true; isBusy; isBusy = len(c.packets) > 0 {
		waiting := c.packets
		c.packets = nil
		for _, p := range waiting {
			if isAmong(p.From) && isAmong(p.To) {
				c.deliver(p)
			}
		}
		for _, m := range machines {
			for m.ready(); len(m.unfinished) > 0; {
				m.flush()
			}
			if applies {
				c.act(m, "apply", nil)
			}
			for m.ready(); len(m.unfinished) > 0; {
				m.flush()
			}
		}
		c.endTurn()
	}
}
