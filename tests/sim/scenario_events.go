package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"
)

// keyspaceEvents lets keys expire, or saves them from that, while one machine at a time is away. The
// first machine has the subscriber and the writer, and is spared.
func keyspaceEvents(c *Config, r *rand.Rand) {
	withScenario(c, r, expiringKeys{})
	c.Machines, c.Spared, c.Single, c.Pipeliners, c.Partitions = 3+2*r.IntN(2), 1, true, 1, 4
	c.Ops, c.Events, c.FaultBetween = 0, "Eg$xh", [2]time.Duration{time.Second, 4 * time.Second}
	if c.Present = r.IntN(4) == 0; !c.Present {
		c.Once = []Fault{Pause, Pause, Pause, Isolate, Restart, Kill}
	}
}

// expiringKeys is a scenario in which keys get a deadline, and then meet one of the fates.
type expiringKeys struct{}

// A fate is a command on a key that has a deadline, and the events that follow those of its creation.
type fate struct {
	command string
	late    bool // the command comes just after the deadline
	events  string
}

func (expiringKeys) fates() []fate {
	return []fate{
		{"exists K", false, "expired"},
		{"expire K 100000", false, "expire"},
		{"expire K 100000", false, "expire"},
		{"persist K", false, "persist"},
		{"del K", false, "del"},
		{"set K new", false, "set"},
		{"set K new", true, "expired set"},
		{"hset K a 1", true, "expired hset"},
		{"multi;set K new;exec", true, "expired set"},
	}
}

// creations returns the commands that create a key with a deadline, and their events.
func (expiringKeys) creations() []fate {
	return []fate{{command: "set K x pxat U", events: "set expire"}, {command: "multi;hset K a 1;pexpireat K U;exec", events: "hset expire"}}
}

// A life is what a client did with one key, and the events that the subscriber heard of it.
type life struct {
	key      string
	deadline time.Duration
	created  fate
	fate     fate
	commands []*Command
	heard    []string
}

// livesPerChange is the number of keys that are created before each fault and each round.
const livesPerChange = 24

func (s expiringKeys) begin(w *World) bool {
	c, lives := w.pipeliners[0], make(map[string]*life)
	c.home = w.machines[0]
	c.connect()
	w.subscribe(c.home, "__keyevent@0__:*", func(channel, key string) {
		_, event, _ := strings.Cut(channel, ":")
		w.note("event %s of %s", event, key)
		lives[key].heard = append(lives[key].heard, event)
	})
	w.runFor(time.Second)
	moments := slices.Clone(w.c.Plan.Rounds)
	for _, strike := range w.c.Plan.Strikes {
		moments = append(moments, strike.At)
	}
	upTo := func(d time.Duration) time.Duration { return time.Duration(c.rand.Int64N(int64(d))) }
	for _, at := range slices.Repeat(moments, livesPerChange) {
		born, ends := at-upTo(500*time.Millisecond), at+1500*time.Millisecond+upTo(3*time.Second)
		if ends+time.Second > w.c.Plan.Length {
			continue
		}
		l := &life{key: fmt.Sprint("e", len(lives)), deadline: time.Since(w.began) + ends, created: s.creations()[c.rand.IntN(2)]}
		l.fate = s.fates()[c.rand.IntN(len(s.fates()))]
		lives[l.key], w.lives = l, append(w.lives, l)
		then := at + upTo(ends-at-100*time.Millisecond)
		if l.fate.late {
			then = ends + 2*time.Millisecond + upTo(150*time.Millisecond)
		}
		w.loop.after(born, func() { l.send(c, l.created.command) })
		w.loop.after(then, func() { l.send(c, l.fate.command) })
	}
	return true
}

func (l *life) send(c *pipeliner, commands string) {
	deadline := fmt.Sprint(c.w.began.Add(l.deadline).UnixMilli())
	pipeline := commandsOf(strings.NewReplacer("K", l.key, "U", deadline).Replace(commands))
	c.send(pipeline)
	l.commands = append(l.commands, c.w.commands[len(c.w.commands)-len(pipeline):]...)
}

func (expiringKeys) draw(*pipeliner) [][]string { return nil }

// check compares the events of each key with those of its fate. Faults may lose and repeat events, but
// a key that was saved in time never expires.
func (expiringKeys) check(r *Result) (string, error) {
	for _, l := range r.lives {
		want := strings.Fields(l.created.events + " " + l.fate.events)
		wrong := !slices.Equal(l.heard, want)
		if !r.Config.Present {
			wrong = slices.Contains(l.heard, "expired") && !slices.Contains(want, "expired") && l.inTime()
		}
		if wrong {
			return "events", fmt.Errorf("%s with the deadline %v had the events %v, want %v:\n%s", l.key, l.deadline.Seconds(), l.heard, want, listCommands(l.commands))
		}
	}
	return "events", nil
}

// inTime reports whether all commands were acknowledged before the deadline.
func (l *life) inTime() bool {
	return !slices.ContainsFunc(l.commands, func(c *Command) bool { return c.Outcome != Acknowledged || c.Done >= l.deadline })
}

// subscribe subscribes to a pattern at a machine that keeps running.
func (w *World) subscribe(m *machine, pattern string, heard func(channel, message string)) {
	f := m.process.frontend
	receive := func(b []byte) {
		for len(b) > 0 {
			n, reply := redcon.ReadNextRESP(b)
			var words []string
			reply.ForEach(func(r redcon.RESP) bool { words = append(words, r.String()); return true })
			if b = b[n:]; words[0] == "pmessage" {
				w.loop.after(0, func() { heard(words[2], words[3]) })
			}
		}
	}
	f.loops.all[0].open(f.events, receive, func() {}).receive([]byte("psubscribe " + pattern + "\r\n"))
}
