package sim

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/stream"
	"kvstore/tests/need"
)

var streamSeeds = flag.Uint64("streams", 1, "how many seeds TestStreams runs, from -seed on")

// streamKey is a stream with the group g. An entry is known by its value, which is added once.
type streamKey struct {
	name    string
	mode    op.Mode
	padding int // makes the stream large early

	ids     map[string]string // of the acknowledged entries, by value
	values  map[string]string // the reverse, of all entries that any reply had
	highest stream.ID         // of the acknowledged entries
	doomed  map[string]bool   // IDs whose XDEL has begun
	removed map[string]bool   // IDs whose XDEL is acknowledged
	trimTo  stream.ID         // the highest MINID so far
	given   map[string]bool   // IDs that the group has got as new
	latest  stream.ID         // the highest of them
	done    map[string]bool   // IDs that a consumer has finished
	acked   map[string]bool   // IDs whose XACK is acknowledged
}

// streamLoad has producers and consumers work beside the clients of a seed, at their pace.
type streamLoad struct {
	*World
	draw *rand.Rand
	keys []*streamKey
	done int // commands so far
}

// flat returns the strings and numbers of a reply.
func flat(r redcon.RESP) (words []string) {
	if r.Type != redcon.Array {
		return []string{r.String()}
	}
	r.ForEach(func(item redcon.RESP) bool {
		words = append(words, flat(item)...)
		return true
	})
	return words
}

// sendAt runs a command, in which K is the key. ok is false if it has failed, or its process has died meanwhile.
func (l *streamLoad) sendAt(m *machine, levels op.Levels, k *streamKey, command string, then func(reply []string, ok bool)) {
	node, words := m.up(), strings.Fields(strings.Replace(command, " K", " "+k.name, 1))
	if node == nil {
		return
	}
	if words[0] == "xgroup" {
		words[0] += "|" + words[1]
	}
	r := &op.Request{Op: l.ops[words[0]], Proto: 2, Key: []byte(k.name), Levels: levels}
	for _, word := range words {
		r.Args = append(r.Args, []byte(word))
	}
	r.Done = completion(func(*op.Request) {
		l.loop.after(0, func() {
			l.note("%.24s at %s: %.200q %v", words, m.name(), bytes.ReplaceAll(r.Out, []byte("x"), nil), r.Err)
			_, reply := redcon.ReadNextRESP(r.Out)
			then(flat(reply), m.up() == node && r.Err == nil && reply.Type != redcon.Error)
		})
	})
	node.Requests.Submit(r)
	node.Requests.EndTurn()
}

// send runs a command at any machine. then gets only a successful reply.
func (l *streamLoad) send(k *streamKey, command string, then func(reply []string)) {
	l.sendAt(l.machines[l.draw.IntN(len(l.machines))], op.Levels{Mode: k.mode}.Or(quorums), k, command, func(reply []string, ok bool) {
		if ok {
			l.metrics["acknowledged"]++
			then(reply)
		} else if len(reply) == 1 && strings.HasPrefix(reply[0], "NOGROUP") {
			l.send(k, "xgroup create K g 0 mkstream", func([]string) {})
		}
	})
}

// isExact reports whether the key must behave like one Redis: it is strict, and no disk has lost data.
func (l *streamLoad) isExact(k *streamKey) bool {
	return k.mode == op.Strict && !slices.ContainsFunc(l.machines, func(m *machine) bool { return m.lostData })
}

func idOf(text string) stream.ID {
	id, _ := stream.ParseID([]byte(text), 0)
	return id
}

// entriesIn returns the IDs of the entries in a reply, and checks that no ID has two values.
func (l *streamLoad) entriesIn(k *streamKey, reply []string) (ids []string) {
	for i := 1; i+1 < len(reply); i++ {
		if reply[i] == "f" {
			l.noteID(k, reply[i-1], reply[i+1])
			ids = append(ids, reply[i-1])
		}
	}
	return ids
}

func (l *streamLoad) noteID(k *streamKey, id, value string) {
	if other, known := k.values[id]; known && other != value && (k.mode == op.Sloppy || l.isExact(k)) {
		l.fail("streams", "%s has given the ID %s to %.5s and %.5s", k.name, id, other, value)
	}
	k.values[id] = value
}

func (l *streamLoad) add(k *streamKey) {
	value, floor := fmt.Sprintf("%05d%s", l.done, strings.Repeat("x", k.padding)), k.highest
	l.send(k, "xadd K * f "+value, func(reply []string) {
		id := idOf(reply[0])
		if l.noteID(k, reply[0], value); l.isExact(k) && (!floor.Less(id) || id.Seq >= 1e6) {
			l.fail("streams", "%s gives the ID %v after %v", k.name, id, floor)
		}
		if k.ids[value] = reply[0]; k.highest.Less(id) {
			k.highest = id
		}
	})
}

// finish has a consumer finish entries and acknowledge them, unless it crashes.
func (l *streamLoad) finish(k *streamKey, ids []string) {
	if len(ids) == 0 || l.draw.IntN(4) == 0 {
		return
	}
	for _, id := range ids {
		k.done[id] = true
	}
	l.send(k, "xack K g "+strings.Join(ids, " "), func([]string) {
		for _, id := range ids {
			k.acked[id] = true
		}
	})
}

func (l *streamLoad) read(k *streamKey) {
	floor := k.latest
	l.send(k, "xreadgroup group g c count 2 streams K >", func(reply []string) {
		ids := l.entriesIn(k, reply)
		for _, id := range ids {
			if l.isExact(k) && (k.given[id] || !floor.Less(idOf(id))) {
				l.fail("streams", "the group of %s gets %s again, or after %v", k.name, id, floor)
			}
			if k.given[id] = true; k.latest.Less(idOf(id)) {
				k.latest = idOf(id)
			}
		}
		l.finish(k, ids)
	})
}

func (l *streamLoad) claim(k *streamKey) {
	acked := maps.Clone(k.acked)
	l.send(k, "xautoclaim K g other 0 - count 3", func(reply []string) {
		ids := l.entriesIn(k, reply)
		if i := slices.IndexFunc(ids, func(id string) bool { return acked[id] }); i >= 0 && l.isExact(k) {
			l.fail("streams", "%s of %s is pending after its XACK", ids[i], k.name)
		}
		l.finish(k, ids)
	})
}

func (l *streamLoad) delete(k *streamKey) {
	id := k.ids[slices.Sorted(maps.Keys(k.ids))[l.draw.IntN(len(k.ids))]]
	k.doomed[id] = true
	l.send(k, "xdel K "+id, func(reply []string) { k.removed[id] = k.removed[id] || reply[0] == "1" })
}

// trim removes the entries below the first one that a client knows of and that is not finished. It must spare
// the late ones, of which the clients know nothing.
func (l *streamLoad) trim(k *streamKey) {
	to := k.latest
	for id := range k.values {
		if !k.done[id] && !k.doomed[id] && idOf(id).Less(to) {
			to = idOf(id)
		}
	}
	if k.trimTo.Less(to) {
		k.trimTo = to
	}
	l.send(k, "xtrim K minid "+to.String(), func([]string) {})
}

func (l *streamLoad) tick() {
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
		switch k, n := l.keys[l.draw.IntN(len(l.keys))], l.draw.IntN(16); {
		case n < 8 || len(k.ids) == 0:
			l.add(k)
		case n < 13:
			l.read(k)
		case n < 14:
			l.claim(k)
		case n < 15 || k != l.keys[0]:
			l.delete(k)
		default:
			l.trim(k)
		}
	}
}

// await runs a command after the faults have ended.
func (l *streamLoad) await(s *scene, m *machine, levels op.Levels, k *streamKey, command string) (reply []string) {
	for answered, attempt := false, 0; !answered && attempt < 5; attempt++ {
		ended := false
		l.sendAt(m, levels, k, command, func(r []string, ok bool) { reply, answered, ended = r, ok, true })
		s.await(time.Minute, command, func() bool { return ended })
	}
	return reply
}

// checkEnd has each replica show the entries by itself, and then lets the group finish.
func (l *streamLoad) checkEnd(s *scene, k *streamKey) {
	var held []string
	var last *machine
	for _, i := range s.replicasOf(k.name) {
		last = s.machines[i]
		held = l.entriesIn(k, l.await(s, last, ones, k, "xrange K - +"))
		if !slices.IsSortedFunc(held, func(a, b string) int { return idOf(a).Compare(idOf(b)) }) || len(slices.Compact(slices.Clone(held))) < len(held) {
			l.fail("streams", "the IDs of %s do not rise: %v", k.name, held)
		}
		for _, id := range k.ids {
			if has := slices.Contains(held, id); has && k.removed[id] || !has && !k.doomed[id] && !idOf(id).Less(k.trimTo) {
				l.fail("streams", "%s of %s at %s: present %v, removed %v", id, k.name, last.name(), has, k.removed[id])
			}
		}
	}
	levels := op.Levels{Mode: k.mode}.Or(quorums)
	l.await(s, last, levels, k, "xgroup create K g 0 mkstream")
	l.await(s, last, levels, k, "xreadgroup group g c streams K >")
	pending := l.await(s, last, levels, k, "xpending K g - + 100000")
	for _, id := range k.ids {
		if !k.done[id] && !k.doomed[id] && !slices.Contains(pending, id) && (slices.Contains(held, id) || k.given[id] && !idOf(id).Less(k.trimTo)) {
			l.fail("streams", "the group of %s never finishes %s", k.name, id)
		}
	}
}

// Under the faults of a seed, IDs are unique, acknowledged entries stay, removed ones do not return, and the group
// finishes every entry. A strict stream gives rising IDs, and each entry once and in order.
func TestStreams(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *streamSeeds {
		seed := *fromSeed + i**stride
		c := streamsConfig(seed)
		t.Run(fmt.Sprint(seed, " ", c.Profile), func(t *testing.T) {
			report(t, simulateBy(t, c, func(c Config) *Result {
				s := &scene{newWorld(c), t}
				s.runStreams()
				s.close()
				return s.result(nil)
			}))
		})
	}
}

// streamsConfig is elementsConfig, but a third of its dense runs has five machines. There both sides of a network
// partition acknowledge writes.
func streamsConfig(seed uint64) Config {
	c := elementsConfig(seed)
	if seed%3 == 1 && strings.HasPrefix(c.Profile, "dense") && !strings.Contains(c.Profile, "ruin") {
		c.Machines = 5
	}
	return c
}

func (s *scene) runStreams() {
	l := &streamLoad{World: s.World, draw: rand.New(rand.NewPCG(s.c.Seed, 10))}
	for i, mode := range []op.Mode{op.Sloppy, op.Sloppy, op.Strict} {
		l.keys = append(l.keys, &streamKey{name: fmt.Sprint("stream", i, mode), mode: mode, padding: 200 * l.draw.IntN(3),
			ids: map[string]string{}, values: map[string]string{}, doomed: map[string]bool{}, removed: map[string]bool{},
			given: map[string]bool{}, done: map[string]bool{}, acked: map[string]bool{}})
	}
	if l.tick(); !s.awaitFormed() || !s.runPlan() || !s.endFaults() || !s.converge() {
		return
	}
	s.checkHeads()
	for _, k := range l.keys {
		l.checkEnd(s, k)
	}
}

// TestBlockedConsumersGetEveryEntry lets soft primaries fail under consumers that wait. Every acknowledged entry
// arrives or is pending, and in strict mode none arrives twice. A client of XREAD gets every entry of a strict stream.
func TestBlockedConsumersGetEveryEntry(t *testing.T) {
	need.Long(t)
	for _, mode := range []string{"sloppy", "strict"} {
		t.Run(mode, func(t *testing.T) {
			listenerScenes(t, func(s *scene, random *rand.Rand) { runConsumers(s, random, mode) })
		})
	}
}

func runConsumers(s *scene, random *rand.Rand, mode string) {
	const streams = 4
	connect := func(m int) *listener {
		l := s.listen(m)
		l.do("quorum set " + mode)
		return l
	}
	producer, taken, followed := connect(0), map[string]int{}, map[string]int{}
	for i := range 4 * streams {
		key, l, last := fmt.Sprint("s", i/4), connect(i%2), "0"
		producer.do("xgroup create " + key + " g 0 mkstream")
		defer l.socket.leave()
		var take func()
		take = func() {
			command, counts := "xreadgroup group g c count 2 block 0 streams "+key+" >", taken
			if i%4 == 0 {
				command, counts = "xread block 0 streams "+key+" "+last, followed
			}
			l.send(command, func(r redcon.RESP) {
				if r.Type != redcon.Array {
					s.loop.after(100*time.Millisecond, take)
					return
				}
				for entry := range slices.Chunk(flat(r)[1:], 3) {
					last = entry[0]
					counts[key+" "+last]++
				}
				take()
			})
		}
		take()
	}
	var added []string
	for range 2 {
		s.disturb(random, func() {
			for i := range 10 * streams {
				key := fmt.Sprint("s", i%streams)
				producer.send("xadd "+key+" * f v", func(r redcon.RESP) {
					if r.Type == redcon.Bulk {
						added = append(added, key+" "+r.String())
					}
				})
			}
		})
	}
	for _, entry := range added {
		key, id, _ := strings.Cut(entry, " ")
		isPending := slices.Contains(flat(producer.do("xpending "+key+" g "+id+" "+id+" 1")), id)
		if !isPending || mode == "strict" && (taken[entry] > 1 || followed[entry] != 1) {
			s.t.Errorf("%s: pending %v, taken %d times, read %d times", entry, isPending, taken[entry], followed[entry])
		}
	}
	if len(added) < 20*streams || len(taken) < len(added)/2 {
		s.t.Errorf("%d entries were added, and %d taken", len(added), len(taken))
	}
}
