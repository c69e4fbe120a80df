package sim

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
)

// elementKey is a collection to which each element is added once. In its commands, % is the element.
type elementKey struct {
	name              string
	add, remove, read string
	mode              op.Mode
	padding           int // makes the collection large early

	present   map[string]bool // acknowledged, and no removal has begun
	removed   map[string]bool // acknowledged
	unsurePop int             // pops whose outcome is unknown

	deletes, deletesEnded int // DELs that have begun, and those with a known outcome
}

// elementLoad works on collections beside the clients of a seed, at their pace.
type elementLoad struct {
	*World
	draw *rand.Rand
	keys []*elementKey
	done int // commands so far

	counters []*elementCounter
}

func newElementLoad(w *World) *elementLoad {
	l := &elementLoad{World: w, draw: rand.New(rand.NewPCG(w.c.Seed, 9)), counters: newElementCounters()}
	for _, mode := range []op.Mode{op.Strict, op.Sloppy} {
		for _, k := range []elementKey{
			{add: "sadd %", remove: "srem %", read: "smembers"},
			{add: "hset % 1", remove: "hdel %", read: "hkeys"},
			{add: "zadd 1 %", remove: "zrem %", read: "zrange 0 -1"},
			{add: "rpush %", remove: "lpop 1", read: "lrange 0 -1"},
		} {
			k.name, k.mode, k.padding = fmt.Sprint(k.add[:4], mode), mode, 200*l.draw.IntN(3)
			k.present, k.removed = make(map[string]bool), make(map[string]bool)
			l.keys = append(l.keys, &k)
		}
	}
	if w.c.short() { // its few commands must still meet on a key, and make it large
		l.draw.Shuffle(len(l.keys), func(i, j int) { l.keys[i], l.keys[j] = l.keys[j], l.keys[i] })
		l.keys, l.counters = l.keys[:3], l.counters[l.draw.IntN(len(l.counters)):][:1]
	}
	return l
}

type completion func(*op.Request)

func (f completion) Complete(r *op.Request) { f(r) }

// send runs a command at any machine. The reply of a process that has died meanwhile is unknown.
func (l *elementLoad) send(k *elementKey, command, element string, then func(reply []string, err error)) {
	m := l.machines[l.draw.IntN(len(l.machines))]
	node, words := m.up(), slices.Insert(strings.Fields(strings.Replace(command, "%", element, 1)), 1, k.name)
	if node == nil {
		then(nil, op.ErrNoQuorum)
		return
	}
	r := &op.Request{Op: l.ops[words[0]], Proto: 2, Key: []byte(k.name), Levels: op.Levels{Mode: k.mode}.Or(quorums)}
	for _, word := range words {
		r.Args = append(r.Args, []byte(word))
	}
	sent := time.Since(l.began)
	r.Done = completion(func(*op.Request) {
		l.loop.after(0, func() {
			l.note("%.12s at %s, sent at %.4f: %.60q %v", words, m.name(), sent.Seconds(), bytes.ReplaceAll(r.Out, []byte("x"), nil), r.Err)
			if _, reply := redcon.ReadNextRESP(r.Out); m.up() != node {
				then(nil, op.ErrTimeout)
			} else if r.Err != nil {
				then(nil, r.Err)
			} else {
				l.metrics["acknowledged"]++
				then(wordsOf(reply), nil)
			}
		})
	})
	node.Requests.Submit(r)
	node.Requests.EndTurn()
}

func (l *elementLoad) tick() {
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
		switch k, n := l.keys[l.draw.IntN(len(l.keys))], l.draw.IntN(12); {
		case n >= 10:
			l.count(l.counters[l.draw.IntN(len(l.counters))])
		case n == 9 && l.draw.IntN(6) == 0:
			l.delete(k)
		case n < 5:
			l.addTo(k)
		case n >= 8:
			l.readFrom(k)
		case !strings.Contains(k.remove, "%"):
			l.popFrom(k)
		case len(k.present) > 0:
			l.removeFrom(k)
		}
	}
}

func (l *elementLoad) addTo(k *elementKey) {
	e := fmt.Sprintf("%05d%s", l.done, strings.Repeat("x", k.padding))
	ended := k.deletesEnded
	l.send(k, k.add, e, func(_ []string, err error) {
		if err == nil && k.deletes == ended && !k.removed[e] {
			k.present[e] = true
		}
	})
}

// removeFrom often takes the oldest element, which needs no tombstone.
func (l *elementLoad) removeFrom(k *elementKey) {
	e := slices.Sorted(maps.Keys(k.present))[l.draw.IntN(len(k.present))*l.draw.IntN(2)]
	delete(k.present, e)
	l.send(k, k.remove, e, func(reply []string, _ error) { k.removed[e] = slices.Contains(reply, "1") })
}

// delete deletes the key. A strict DEL removes all acknowledged elements, unless a disk has lost data.
func (l *elementLoad) delete(k *elementKey) {
	held, exact := k.present, k.mode == op.Strict && l.meetsAllWrites(k)
	k.present = make(map[string]bool)
	k.deletes++
	l.send(k, "del", "", func(_ []string, err error) {
		if outcomeOf(err) != Unknown {
			k.deletesEnded++
		}
		if err == nil && exact && l.meetsAllWrites(k) && k.unsurePop == 0 {
			maps.Copy(k.removed, held)
		}
	})
}

// meetsAllWrites reports whether quorums overlap: no fallback counts, and no disk has lost data.
func (l *elementLoad) meetsAllWrites(k *elementKey) bool {
	return (k.mode == op.Strict || l.c.Machines <= l.c.N) &&
		!slices.ContainsFunc(l.machines, func(m *machine) bool { return m.lostData })
}

func (l *elementLoad) popFrom(k *elementKey) {
	k.unsurePop++
	l.send(k, k.remove, "", func(reply []string, err error) {
		if !errors.Is(err, op.ErrTimeout) {
			k.unsurePop--
		}
		for _, e := range reply {
			if k.removed[e] && k.mode == op.Strict {
				l.fail("elements", "%s gives %.5s out twice", k.name, e)
			}
			k.removed[e] = true
			delete(k.present, e)
		}
	})
}

// readFrom checks that a read meets all earlier writes, if quorums overlap.
func (l *elementLoad) readFrom(k *elementKey) {
	before := elementKey{present: maps.Clone(k.present), removed: maps.Clone(k.removed)}
	l.send(k, k.read, "", func(reply []string, err error) {
		if err == nil && l.meetsAllWrites(k) {
			l.compare(k, &before, reply)
		}
	})
}

// compare checks the reply of a read that began when the key was as in before.
func (l *elementLoad) compare(k, before *elementKey, reply []string) {
	var missing []string
	for e := range before.present {
		if k.present[e] && !slices.Contains(reply, e) {
			missing = append(missing, e)
		}
	}
	if len(slices.Compact(slices.Sorted(slices.Values(reply)))) < len(reply) {
		l.fail("elements", "%s has an element twice: %.5s", k.name, reply)
	}
	if len(missing) > k.unsurePop {
		l.fail("elements", "%s lacks %.5s; %d pops are unknown", k.name, missing, k.unsurePop)
	}
	if i := slices.IndexFunc(reply, func(e string) bool { return before.removed[e] }); i >= 0 {
		l.fail("elements", "%s has %.5s back", k.name, reply[i])
	}
}
