package main

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"kvstore/server/command"
	"kvstore/tests/commands"
)

// members is the number of different fields, members and items that commands name.
const members = 5

// longestPipeline is the most steps that a client sends together.
const longestPipeline = 500

// drawer draws the stories of a cluster.
type drawer struct {
	commands.Generator
	setup               setup
	commands            []*command.Command
	spellings           []string
	deadlines, messages int // drawn so far

	plot
}

// plot is what holds for all of the story that is being drawn.
type plot struct {
	kind      string // of its values
	clients   int
	largest   int // the limit of its sizes, or 0 for only small and large ones
	publishes bool
	unwritten []string // the keys that it only reads
}

func newDrawer(with setup) *drawer {
	d := &drawer{Generator: commands.Generator{Random: rand.New(rand.NewPCG(with.seed, 0))}, setup: with, commands: drawnCommands()}
	d.spellings = slices.DeleteFunc(slices.Sorted(maps.Keys(spellings)), func(name string) bool {
		return name == slow || with.profile == dynamo && slices.Contains(spellings[name].wrapper, "STRICT") // see modesMix
	})
	return d
}

func (d *drawer) oneIn(n int) bool { return d.Random.IntN(n) == 0 }

// upTo draws a number of a range. Each order of magnitude is as likely, and the end itself is frequent.
func (d *drawer) upTo(from, to int) int {
	return min(to, int(float64(from)*math.Pow(float64(to)/float64(from), 1.1*d.Random.Float64())))
}

// round draws a batch of stories whose keys wait, and returns a source of others. FLUSHALL comes last, when no keys
// wait. isFirst says that the cluster has yet to enter the condition.
func (d *drawer) round(in condition, isFirst bool) (stories []story, meanwhile func() story) {
	kept := present
	if isFirst {
		kept = older
	}
	draw := func(from ...string) story {
		s := d.story(in, from)
		if d.oneIn(8) {
			return d.withFlush(s, "flushdb")
		}
		return s
	}
	for range batch / 5 {
		stories = append(stories, d.reading(in, []string{kept, kept, onDisk}), d.besideLongValue(in))
	}
	for len(stories) < batch-1 {
		stories = append(stories, draw(expired, expired, expired, lapsed, onDisk, onDisk, kept, kept))
	}
	if in != full { // or the cache would be empty
		stories = append(stories, d.withFlush(d.story(in, []string{kept, volatile, deleted, expired, lapsed, flushed, onDisk}), "flushall"))
	}
	// How many of the others run depends on time, which must not change the next round.
	other := *d
	other.Random = rand.New(rand.NewPCG(d.Random.Uint64(), 0))
	wantsSlow := d.setup.profile != dynamo && (in == idle || d.oneIn(4)) // it takes much of a round
	return stories, func() story {
		if !wantsSlow {
			return other.quick(in)
		}
		if wantsSlow = false; other.oneIn(4) {
			return other.withSlowClient(other.story(in, []string{present}))
		}
		return other.withSlowClient(other.crossing(in))
	}
}

// quick draws a story whose keys are ready at once.
func (d *drawer) quick(in condition) story {
	from := []string{present, present, present, present, present, present, volatile, volatile, deleted, flushed}
	switch {
	case d.oneIn(4):
		return d.crossing(in)
	case d.oneIn(8):
		return d.withFlush(d.story(in, from), "flushdb")
	case d.oneIn(8) && in != paused && in != shaken: // so many unknown outcomes have too many orders
		return d.longPipeline(in, from)
	}
	return d.story(in, from)
}

// begin draws the plot of a story, and keys that are in some of the given states, or absent.
func (d *drawer) begin(in condition, from []string, clients int) story {
	s := story{setup: d.setup, cluster: in}
	d.plot = plot{kind: d.Any(slices.Sorted(maps.Keys(kinds))), clients: clients, publishes: d.oneIn(4)}
	if d.setup.profile == dynamo {
		d.clients = 1
	}
	// The search for an order writes the keys many times, and a cache must have room for them.
	if d.setup.build == release && d.oneIn(2*d.clients) {
		if d.largest = largestLen; d.clients > 1 || in == full {
			d.largest /= 10
		}
	}
	d.Keys = keyNames()[:1+d.Random.IntN(3)]
	for _, name := range d.Keys {
		k := key{name, d.Any(from), d.Any([]string{small, small, large}), d.kind}
		if d.oneIn(6) {
			k.kind = d.Any([]string{"string", "hash", "list", "stream"})
		}
		if d.largest > 0 && !d.oneIn(3) {
			k.size = strconv.Itoa(d.upTo(largeLen, d.largest))
		}
		if !d.oneIn(6) {
			s.keys = append(s.keys, k)
		}
	}
	return s
}

func (d *drawer) someClients() int { return min(1+d.Random.IntN(2*maxClients-1), maxClients) }

func (d *drawer) withSteps(s story) story {
	for client := 1; client <= d.clients; client++ {
		for range 1 + d.Random.IntN(4) {
			s.steps = append(s.steps, d.steps(client)...)
		}
	}
	return s
}

func (d *drawer) story(in condition, from []string) story {
	return d.withSteps(d.begin(in, from, d.someClients()))
}

// reading draws a story without writes.
func (d *drawer) reading(in condition, from []string) story {
	s := d.begin(in, from, d.someClients())
	d.unwritten, d.publishes = d.Keys, false
	return d.withSteps(s)
}

// besideLongValue draws a story that has a heavyKey.
func (d *drawer) besideLongValue(in condition) story {
	s := d.begin(in, []string{present}, 1)
	d.Keys = keyNames()[:2]
	d.kind, d.largest, d.unwritten = "string", 0, d.Keys[:1]
	s.keys = []key{{d.Keys[0], present, strconv.Itoa(d.upTo(heavyLen, 5*heavyLen)), d.kind}}
	return d.withSteps(d.withSteps(s))
}

// longPipeline draws a story with one pipeline. The larger its keys are, the shorter it is.
func (d *drawer) longPipeline(in condition, from []string) story {
	s, longest := d.begin(in, from, 1), longestPipeline
	for _, k := range s.keys {
		longest = min(longest, 25*largestLen/k.len())
	}
	d.largest /= 20
	s.steps = d.pipeline(1, d.upTo(8, longest))
	return s
}

// crossing draws a story in which each client counts or reads some keys in each of its pipelines. Nearly any reply then
// shows in which order the commands have run, which those of other stories seldom do.
func (d *drawer) crossing(in condition) story {
	const pipelines = 3
	s, names := d.begin(in, []string{present}, maxClients), keyNames()
	s.keys, d.publishes = nil, d.oneIn(2)
	for client := 1; client <= d.clients; client++ {
		for range pipelines {
			name := d.Any([]string{"INCR", "INCR", "INCR", "GET"})
			for i, at := range d.Random.Perm(len(names))[:min(1+d.Random.IntN(4), len(names))] {
				st := plainStep(client, name, names[at])
				st.spelling, st.follows = d.Any([]string{plain, plain, multi, script}), i > 0
				if d.publishes && st.spelling != plain {
					st.calls = append(st.calls, d.publish())
				}
				s.steps = append(s.steps, st)
			}
		}
	}
	return s
}

// withSlowClient lets the first client begin with a slow script of the story's writes. The second one gives up one of
// its pipelines, and then tries those commands again one by one. No client watches, because that ends with the
// connection. None publishes, because commands repeat.
func (d *drawer) withSlowClient(s story) story {
	for i, st := range s.steps {
		s.steps[i].calls = slices.DeleteFunc(st.calls, func(args []string) bool { return args[0] == "WATCH" || args[0] == "PUBLISH" })
	}
	s.steps = slices.DeleteFunc(s.steps, func(st step) bool { return len(st.calls) == 0 })
	first := step{client: 1, spelling: slow}
	for _, st := range s.steps {
		for _, args := range st.calls {
			if isWrite(args) && fitsScript(args) && !first.writesKeyOf(plainStep(1, args...)) {
				first.calls = append(first.calls, args)
			}
		}
	}
	held := slices.DeleteFunc(s.pipelinesOf(2), func(steps []step) bool { return !slices.ContainsFunc(steps, first.writesKeyOf) })
	if len(held) == 0 {
		return s
	}
	steps := held[d.Random.IntN(len(held))]
	steps[0].givesUp, steps[0].follows = true, false
	for _, st := range steps {
		if args := st.calls[0]; !waitsForSeveral(args) {
			steps = append(steps, plainStep(2, args...))
		}
	}
	s.steps = slices.Concat([]step{first}, steps, slices.DeleteFunc(s.steps, func(st step) bool { return st.client == 2 }))
	return s
}

func (d *drawer) publish() []string {
	d.messages++
	return []string{"PUBLISH", channel, "m" + strconv.Itoa(d.messages)}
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
func (d *drawer) steps(client int) []step {
	switch d.Random.IntN(5) {
	case 0:
		return d.watchedSteps(client)
	case 1, 2:
		return d.pipeline(client, 2+d.Random.IntN(3))
	}
	return d.pipeline(client, 1)
}

func (d *drawer) pipeline(client, length int) (steps []step) {
	some := append(slices.Clip(d.spellings), plain, plain, plain, plain, plain, multi)
	if length > 1 && d.oneIn(2) { // these share a series
		some = []string{plain, plain, plain, plain, multi, script}
	}
	for i := range length {
		steps = append(steps, d.step(client, d.Any(some)))
		steps[i].follows = i > 0
	}
	return steps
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
	if d.publishes && d.oneIn(4) {
		return d.publish()
	}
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
		if args := d.drawCall(cmd); d.isDefined(cmd, args) && !slices.ContainsFunc(d.unwritten, plainStep(0, args...).writes) {
			return args
		}
	}
}

// isDefined reports whether Redis defines the result of a call on values of the story's kind. Other commands would
// spoil a HyperLogLog, and the scores of places and of ranges of names.
func (d *drawer) isDefined(cmd *command.Command, args []string) bool {
	switch {
	case cmd.Group == "json":
		return d.kind == "json"
	case cmd.Group == "bf":
		return d.kind == "filter"
	case cmd.Name == "lcs": // its work is the product of two lengths
		return d.largest == 0 && d.unwritten == nil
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
