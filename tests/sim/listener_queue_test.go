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

// TestBlockedClientsGetEveryItem lets soft primaries fail under clients that wait for items. Every
// acknowledged item arrives, no client gets TIMEOUT, and in strict mode no item arrives twice.
func TestBlockedClientsGetEveryItem(t *testing.T) {
	need.Release(t)
	for _, mode := range []string{"sloppy", "strict"} {
		t.Run(mode, func(t *testing.T) {
			listenerScenes(t, func(s *scene, random *rand.Rand) { runQueues(s, random, mode) })
		})
		t.Run("preferred "+mode, func(t *testing.T) {
			listenerScenes(t, func(s *scene, random *rand.Rand) {
				s.c.Preferred = []int{2 + random.IntN(3)} // one of those that fail
				if s.awaitPreferred() {
					runQueues(s, random, mode)
				}
			})
		})
	}
}

func runQueues(s *scene, random *rand.Rand, mode string) {
	const queues = 6
	s.net.EndAtGaps() // no pop may time out
	connect := func(m int) *listener {
		l := s.listen(m)
		if r := l.do("quorum set " + mode); r.Type == redcon.Error {
			s.t.Error(r.String())
		}
		return l
	}
	taken, timeouts := map[string]int{}, 0
	for i := range 8 * queues {
		l := connect(i % 2)
		defer l.socket.leave()
		var take func()
		take = func() {
			l.send(fmt.Sprintf("blpop empty q%d 0", i/8), func(r redcon.RESP) {
				if r.Type == redcon.Array {
					taken[lastOf(r).String()]++
					take()
					return
				}
				if strings.HasPrefix(r.String(), "TIMEOUT") {
					timeouts++
				}
				s.loop.after(100*time.Millisecond, take)
			})
		}
		take()
	}
	producer, items := connect(0), 0
	var pushed []string
	for round := range 2 {
		s.disturb(random, func() {
			for i := range 20 * queues {
				items++
				item := fmt.Sprint("item", items)
				producer.send(fmt.Sprintf("rpush q%d %s", i%queues, item), func(r redcon.RESP) {
					if r.Type == redcon.Integer {
						pushed = append(pushed, item)
					}
				})
			}
			s.runFor(time.Duration(round) * 15 * time.Millisecond) // the second failure meets more pops than pushes
		})
	}
	var missing []string
	for _, item := range pushed {
		if taken[item] == 0 {
			missing = append(missing, item)
		} else if taken[item] > 1 && mode == "strict" {
			s.t.Errorf("%s was given %d times", item, taken[item])
		}
	}
	if len(pushed) < items/2 || timeouts > 0 || len(missing) > 0 {
		s.t.Errorf("%d of %d items were pushed; after %d timeouts these are missing: %v", len(pushed), items, timeouts, missing)
	}
}

// TestBlockedClientsKeepTheirOrder lets clients of two machines wait while the others restart, one of
// which is the soft primary of most keys. No client needs its poll to get an item.
func TestBlockedClientsKeepTheirOrder(t *testing.T) {
	need.Long(t)
	listenerScenes(t, func(s *scene, random *rand.Rand) {
		const queues, clients = 4, 6
		var got [queues * clients]string
		for i := range got {
			s.listen(random.IntN(2)).send(fmt.Sprintf("blpop q%d 0", i%queues), func(r redcon.RESP) { got[i] = lastOf(r).String() })
			s.runFor(20 * time.Millisecond)
		}
		producer := s.listen(0)
		for turn := range clients {
			if m := s.machines[2+turn/2]; turn%2 == 0 {
				m.kill()
			} else {
				m.start()
				s.awaitWhole("to be whole again")
			}
			s.runFor(2 * time.Second)
			for i := turn * queues; i < (turn+1)*queues; i++ {
				producer.do(fmt.Sprintf("rpush q%d %d", i%queues, i))
				if s.runFor(100 * time.Millisecond); got[i] != fmt.Sprint(i) {
					s.t.Errorf("client %d did not get its item: %q", i, got)
				}
			}
		}
	})
}
