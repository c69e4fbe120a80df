package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// blockedPops has one case for each form of a reply. The push adds three elements, which the read lists.
var blockedPops = []struct{ pop, push, read string }{
	{"blpop %s 0", "rpush %s a b c", "lrange %s 0 -1"},
	{"brpop none %s 0", "rpush %s a b c", "lrange %s 0 -1"},
	{"blmpop 0 1 %s left count 2", "rpush %s a b c", "lrange %s 0 -1"},
	{"blmpop 0 1 %s right count 2", "rpush %s a b c", "lrange %s 0 -1"},
	{"bzpopmin %s 0", "zadd %s -inf a 2 b 3.5 c", "zrange %s 0 -1"},
	{"bzmpop 0 1 %s max count 2", "zadd %s -inf a 2 b 3.5 c", "zrange %s 0 -1"},
}

func joined(array redcon.RESP) (all string) {
	array.ForEach(func(r redcon.RESP) bool { all += r.String(); return true })
	return all
}

// TestBlockedClientsThatLeaveTakeNothing ends connections at all moments of their pops. A key is as it
// was pushed, unless its client has the reply.
func TestBlockedClientsThatLeaveTakeNothing(t *testing.T) {
	need.Long(t)
	listenerScenes(t, func(s *scene, random *rand.Rand) {
		const clients = 60
		producer, served := s.listen(0), 0
		for i := range clients {
			c, key, l, replied := blockedPops[i%len(blockedPops)], fmt.Sprint("q", i), s.listen(1), false
			l.send("quorum set "+[]string{"sloppy", "strict"}[random.IntN(2)], nil)
			l.send(fmt.Sprintf(c.pop, key), func(redcon.RESP) { replied, served = true, served+1 })
			s.runFor(20 * time.Millisecond)
			producer.send(fmt.Sprintf(c.push, key), nil)
			s.runFor(time.Duration(i) * 300 * time.Microsecond)
			l.socket.leave()
			s.runFor(50 * time.Millisecond)
			if got := joined(producer.do(fmt.Sprintf(c.read, key))); replied == (got == "abc") {
				s.t.Errorf("%s holds %q; its client got a reply: %v", key, got, replied)
			}
		}
		if served == 0 || served == clients {
			s.t.Errorf("%d of %d clients were served", served, clients)
		}
	})
}

// TestBlockedClientsLoseNothingWithTheirNode kills the machine of busy clients. An item counts as
// handled when its client gets a reply to its next command, as for a worker that first records its
// job. All other items are in their lists, and at most two for each client are there too often.
func TestBlockedClientsLoseNothingWithTheirNode(t *testing.T) {
	need.Long(t)
	listenerScenes(t, func(s *scene, random *rand.Rand) {
		const queues, clients, items = 6, 18, 100
		producer := s.listen(0)
		for round, down := range []time.Duration{0, 4 * time.Second} {
			seen := map[string]int{}
			for q := range queues {
				push := []string{"rpush", fmt.Sprint("q", round, "-", q)}
				for i := range items {
					push = append(push, fmt.Sprint(q*items+i))
				}
				producer.do(strings.Join(push, " "))
			}
			for i := range clients {
				taker, recorder := s.listen(1), s.listen(1)
				taker.send("quorum set sloppy", nil)
				var take func()
				take = func() {
					taker.send(fmt.Sprint("blpop q", round, "-", i%queues, " 0"), func(r redcon.RESP) {
						recorder.send("ping", func(redcon.RESP) { seen[lastOf(r).String()]++; take() })
					})
				}
				take()
			}
			s.runFor(time.Duration(20_000+random.IntN(20_000)) * time.Microsecond)
			s.machines[1].kill()
			if s.runFor(down); down == 0 {
				s.machines[1].start()
				s.awaitWhole("to be whole again")
				s.runFor(3 * time.Second)
			}
			handled, total := len(seen), 0
			for q := range queues {
				producer.do(fmt.Sprint("lrange q", round, "-", q, " 0 -1")).ForEach(func(r redcon.RESP) bool { seen[r.String()]++; return true })
			}
			for _, times := range seen {
				total += times
			}
			if handled == 0 || len(seen) != queues*items || total > len(seen)+2*clients {
				s.t.Errorf("down for %v: %d items were handled; %d of %d exist, %d with repeats", down, handled, len(seen), queues*items, total)
			}
		}
	})
}

// TestBlockedClientsComeBeforeLaterCommands sends commands right behind a push.
func TestBlockedClientsComeBeforeLaterCommands(t *testing.T) {
	listenerScenes(t, func(s *scene, random *rand.Rand) {
		for i, c := range []struct{ waits, commands, want string }{
			{"blpop K 0", "rpush K a;llen K", "0"},
			{"blpop K 0", "rpush K a;del K", "0"},
			{"blpop K 0", "rpush K a;set K v", "OK"},
			{"blpop K 0;blpop K 0", "rpush K a b c;lpop K", "c"},
			{"blpop K 0", "rpush K a b;blmove K K2 left left 0", "b"},
			{"blpop K 0", "rpush K2 a;rpoplpush K2 K;exists K", "0"},
			{"blpop K 0", "multi;rpush K a;exec;multi;llen K;exec", ":0\r\n"},
			{"bzpopmin K 0", "zadd K 1 a;zcard K", "0"},
			{"brpoplpush K K2 0;brpoplpush K2 K3 0", "rpush K a;lpop K3", "a"},
			{"brpoplpush K K2 0;brpoplpush K2 K 0", "rpush K a;lpop K", "a"},
			{"brpoplpush K K2 0", "watch K2;rpush K a;multi;ping;exec", ""},
		} {
			split := func(commands string) []string {
				return strings.Split(strings.ReplaceAll(commands, "K", fmt.Sprint(i, "k")), ";")
			}
			waiting, got, pusher := len(split(c.waits)), "no reply", s.listen(0)
			for _, wait := range split(c.waits) {
				s.listen(random.IntN(2)).send(wait, func(redcon.RESP) { waiting-- })
			}
			s.runFor(50 * time.Millisecond)
			for _, command := range split(c.commands) {
				pusher.send(command, func(r redcon.RESP) { got = r.String() })
			}
			if s.runFor(200 * time.Millisecond); got != c.want || waiting > 0 {
				s.t.Errorf("%s: %q, want %q; %d clients still wait", c.commands, got, c.want, waiting)
			}
		}
	})
}
