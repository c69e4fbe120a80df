package main

import (
	"maps"
	"math/rand/v2"
	"slices"

	"kvstore/server/command"
	"kvstore/tests/commands"
)

// members is the number of different fields, members and items that commands name.
const members = 5

// drawer draws stories.
type drawer struct {
	commands.Generator
	commands []*command.Command

	kind      string // of the values that the present story is about
	clients   int    // of that story
	deadlines int    // drawn so far
}

func newDrawer(seed uint64) *drawer {
	return &drawer{Generator: commands.Generator{Random: rand.New(rand.NewPCG(seed, 0))}, commands: drawnCommands()}
}

func (d *drawer) oneIn(n int) bool { return d.Random.IntN(n) == 0 }

// story draws a story whose keys are in some of the given states, or absent.
func (d *drawer) story(in condition, from []string) story {
	s := story{cluster: in}
	d.kind, d.Keys = d.Any(slices.Sorted(maps.Keys(kinds))), keyNames()[:1+d.Random.IntN(3)]
	for _, name := range d.Keys {
		k := key{name, d.Any(from), d.Any([]string{small, small, large}), d.kind}
		if d.oneIn(6) {
			k.kind = d.Any([]string{"string", "hash", "list", "stream"})
		}
		if !d.oneIn(6) {
			s.keys = append(s.keys, k)
		}
	}
	d.clients = min(1+d.Random.IntN(2*maxClients), maxClients)
	for client := 1; client <= d.clients; client++ {
		for range 1 + d.Random.IntN(4) {
			s.steps = append(s.steps, d.steps(client)...)
		}
	}
	return s
}

// crossing draws a story in which each client counts or reads all keys in each of its pipelines. Nearly any reply then
// shows in which order the commands have run, which those of other stories seldom do.
func (d *drawer) crossing(in condition) story {
	const pipelines = 3
	s, names := story{cluster: in}, keyNames()
	for client := 1; client <= maxClients; client++ {
		for range pipelines {
			name := d.Any([]string{"INCR", "INCR", "GET"})
			for i, at := range d.Random.Perm(len(names)) {
				st := plainStep(client, name, names[at])
				st.spelling, st.follows = d.Any([]string{plain, plain, multi, script}), i > 0
				s.steps = append(s.steps, st)
			}
		}
	}
	return s
}

// withFlush adds a step that flushes. It comes early, while the other clients still write. See noFlushInScripts
// for its spellings, and flushShowsEarly for its place in a transaction.
func (d *drawer) withFlush(s story, name string) story {
	st := step{client: 1, spelling: d.Any([]string{plain, plain, multi}), calls: [][]string{d.drawCall(table.Lookup([]byte(name)))}}
	if st.spelling == multi && d.oneIn(2) {
		st.calls = [][]string{d.call(), st.calls[0]}
		if d.clients == 1 {
			st.calls = append(st.calls, d.call())
		}
	}
	s.steps = slices.Insert(s.steps, min(d.Random.IntN(2), len(s.steps)), st)
	return s
}

// steps draws one step, a pipeline, or the steps from a WATCH to its end. Nothing follows a WATCH or its end in a
// pipeline, because it is in doubt after an error.
func (d *drawer) steps(client int) (steps []step) {
	some := append(slices.Sorted(maps.Keys(spellings)), plain, plain, plain, plain, plain, multi)
	switch d.Random.IntN(5) {
	case 0:
		return d.watchedSteps(client)
	case 1, 2:
		if d.oneIn(2) { // these share a series
			some = []string{plain, plain, plain, plain, multi, script}
		}
		for i := range 2 + d.Random.IntN(3) {
			steps = append(steps, d.step(client, d.Any(some)))
			steps[i].follows = i > 0
		}
		return steps
	}
	return []step{d.step(client, d.Any(some))}
}

func (d *drawer) watchedSteps(client int) []step {
	steps := []step{plainStep(client, d.Collection("WATCH key key?", members)...)}
	for range d.Random.IntN(3) {
		steps = append(steps, d.step(client, d.Any([]string{plain, plain, plain, script})))
	}
	if d.oneIn(20) {
		steps = append(steps, plainStep(client, "UNWATCH"))
	}
	steps = append(steps, d.step(client, multi))
	for i, together := 2, d.oneIn(2); i < len(steps); i++ {
		steps[i].follows = together
	}
	return steps
}

func (d *drawer) step(client int, spelling string) step {
	st, how := step{client: client, spelling: spelling}, spellings[spelling]
	for len(st.calls) == 0 || how.several && len(st.calls) < 3 && d.oneIn(2) {
		args := d.call()
		isExcused := !how.several && d.clients > 1 && waitsForSeveral(args)
		if !isExcused && (how.takes == nil || how.takes(args)) {
			st.calls = append(st.calls, args)
		}
	}
	return st
}

// call draws a call, mostly of a command for the story's kind.
func (d *drawer) call() []string {
	groups := kinds[d.kind]
	if d.oneIn(4) {
		groups = []string{"generic", "server"}
	} else if d.oneIn(12) {
		groups = nil
	}
	for {
		cmd := d.commands[d.Random.IntN(len(d.commands))]
		if groups != nil && !slices.Contains(groups, string(cmd.Group)) || cmd.Has(command.Flushes) {
			continue
		}
		if args := d.drawCall(cmd); d.isDefined(cmd, args) {
			return args
		}
	}
}

// isDefined reports whether Redis defines the result of a call on values of the story's kind. Other commands would
// spoil a HyperLogLog, and the scores of places and of ranges of names.
func (d *drawer) isDefined(cmd *command.Command, args []string) bool {
	switch {
	case cmd.Group == command.GroupGeo:
		return d.kind == "geo"
	case cmd.Group == command.GroupHyperLogLog:
		return d.kind == "sketch"
	case cmd.Group == command.GroupString, cmd.Group == command.GroupBitmap:
		return d.kind != "sketch" || !cmd.Writes()
	case cmd.Name == "sort": // it would store empty items, which only some versions sort as 0
		return !slices.Contains(args, "STORE") || !slices.Contains(args, "@*")
	case slices.Contains(args, "CLAIM"): // after the history of one stream, Redis forgets the option for the next
		return !slices.Contains(args, "0")
	case hasRangeOfNames(args):
		return d.kind == "lex"
	case cmd.Group == "sorted-set":
		return d.kind != "geo" && (d.kind != "lex" || !slices.Contains(args, "COUNT"))
	case cmd.Group == "set":
		return d.kind != "lex"
	}
	return true
}
