package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var documentSeeds = flag.Uint64("documents", 1, "how many seeds TestDocuments runs, from -seed on")

// documentLoad has clients write documents beside those of a seed. Each write gives two distant members the same
// number, so a mixture or a fragment shows. The keys whose names begin with "log" are only appended to.
type documentLoad struct {
	streamLoad
	appended map[*streamKey][]string // the acknowledged items
}

func pairedDocument(k *streamKey, n int) string {
	return fmt.Sprintf(`{"a":{"n":%d},"pad":"%s","b":{"n":%[1]d}}`, n, strings.Repeat("x", k.padding))
}

func (l *documentLoad) checkWhole(k *streamKey, texts []string) {
	for _, text := range texts {
		var n int
		if _, _ = fmt.Sscanf(text, `{"a":{"n":%d`, &n); text != "" && text != pairedDocument(k, n) {
			l.fail("documents", "nobody has written %.200s to %s", text, k.name)
		}
	}
}

func (l *documentLoad) tick() {
	if l.ending {
		return
	}
	pause := 300 * time.Millisecond
	if l.issued < l.allowed || l.c.short() {
		pause = 20 * time.Millisecond
	}
	l.loop.after(pause, l.tick)
	for range min(l.issued-l.done, 3) {
		l.done++
		k, n := l.keys[l.draw.IntN(len(l.keys))], strconv.Itoa(l.done)
		if strings.HasPrefix(k.name, "log") {
			l.send(k, "json.set K $ [] nx", func([]string) {
				l.send(k, "json.arrappend K . "+n, func([]string) { l.appended[k] = append(l.appended[k], n) })
			})
			continue
		}
		set := "json.set K $ " + pairedDocument(k, l.done)
		writes := []string{set, set, set, "json.set K $..n " + n, "json.numincrby K $..n 1", "json.del K", "pexpire K 300", "persist K"}
		l.send(k, writes[l.draw.IntN(len(writes))], func([]string) {})
		l.send(k, "json.get K", func(reply []string) { l.checkWhole(k, reply) })
		l.send(k, "vclock|get get K", func(reply []string) { l.checkWhole(k, reply[1:]) })
	}
}

func (l *documentLoad) checkEnd(s *scene, k *streamKey) {
	var held []string
	for _, i := range s.replicasOf(k.name) {
		held = append(held, l.await(s, s.machines[i], ones, k, "json.get K")...)
	}
	if held = slices.Compact(held); len(held) != 1 {
		l.fail("documents", "the replicas of %s have %.200q", k.name, held)
		return
	}
	items := strings.Split(strings.Trim(held[0], "[]"), ",")
	for _, item := range l.appended[k] {
		if i := slices.Index(items, item); l.isExact(k) && (i < 0 || slices.Contains(items[i+1:], item)) {
			l.fail("documents", "%s does not have %s once: %s", k.name, item, held[0])
		}
	}
}

// Under the faults of a seed every document is one that somebody wrote, replicas end equal, and a strict document
// has each acknowledged change once.
func TestDocuments(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *documentSeeds {
		c := streamsConfig(*fromSeed + i**stride)
		t.Run(fmt.Sprint(c.Seed, " ", c.Profile), func(t *testing.T) {
			report(t, simulateBy(t, c, func(c Config) *Result {
				s := &scene{newWorld(c), t}
				s.runDocuments()
				s.close()
				return s.result(nil)
			}))
		})
	}
}

func (s *scene) runDocuments() {
	l := &documentLoad{streamLoad{World: s.World, draw: rand.New(rand.NewPCG(s.c.Seed, 11))}, map[*streamKey][]string{}}
	l.keys = []*streamKey{{name: "document", mode: op.Sloppy}, {name: "document-long", mode: op.Sloppy, padding: 3000},
		{name: "document-strict", mode: op.Strict, padding: 3000}, {name: "log", mode: op.Strict}}
	if l.tick(); !s.awaitFormed() || !s.runPlan() || !s.endFaults() || !s.converge() {
		return
	}
	s.checkHeads()
	s.runFor(3 * time.Second) // the last deadline passes at all nodes
	for _, k := range l.keys {
		l.checkEnd(s, k)
	}
}

// Both sides of a network partition write to a document, one after the other.
func TestDocumentsOfBothSides(t *testing.T) {
	c, s := sceneConfig(*fromSeed), new(journalScene)
	c.Machines, c.Members, c.Mode, c.Timeout, c.Unrecorded = 3, 3, op.Sloppy, 2*time.Second, true
	inBubble(t, c, func(_ *testing.T, c Config) {
		s.strictRun = &strictRun{World: newWorld(c)}
		defer s.close()
		if s.form() {
			s.playBothSides()
		}
	})
	s.report(t)
}

func (s *journalScene) playBothSides() {
	cases := []*resetCase{
		{key: "paths", late: "json.set K [0] 1", reset: "json.set K [1] 2", want: "[0,2] [1,0]"},
		{key: "roots", late: "json.set K $ [1]", reset: "json.set K $ [2]", want: "[2] [1]"},
		{key: "revived", late: "json.del K", reset: "json.numincrby K [1] 2", want: "[0,2]"},
		{key: "deleted", late: "json.numincrby K [0] 1", reset: "json.del K", want: ""},
	}
	s.runFor(5 * time.Second)
	for _, c := range cases {
		s.doFor(0, c, "quorum call - all json.set K $ [0,0]")
	}
	s.cut(0, 1, 2)
	s.runFor(30 * time.Second)
	for _, c := range cases {
		s.doFor(0, c, "quorum call 1 1 "+c.late)
		s.runFor(time.Second)
		s.doFor(1, c, c.reset)
	}
	s.join(0, 1, 2)
	s.heal()
	for _, c := range cases {
		documents := func(read string) string {
			words := strings.Fields(s.doFor(0, c, "quorum call all - "+read))
			return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w[0] != '[' }), " ")
		}
		later, _, _ := strings.Cut(c.want, " ")
		if shown, all := documents("json.get K"), documents("vclock get K"); shown != later || all != c.want {
			s.fail("documents", "%s: %q shows, and VCLOCK GET has %q; want %q", c.key, shown, all, c.want)
		}
	}
}
