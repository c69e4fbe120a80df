package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"

	"github.com/tidwall/redcon"
)

// hangNoticedWithin is the longest wait beside a node that hangs. Clients with a timeout of a second notice nothing.
const hangNoticedWithin = 900 * time.Millisecond

// besideAHang are requests that never fail beside a node that hangs. K stands for a number.
var besideAHang = []string{
	"set K v", "del K", "mset mK v nK v", "quorum call - one set oK v",
	"get K", "mget K aK bK", "hgetall hK", "sunion sK tK", "watch K aK", "blpop lK 0.01",
	"multi;get K;get aK;get bK;exec", `eval_ro "return {redis.call('get', 'K'), redis.call('get', 'aK')}" 2 K aK`,
	"scan 0", "dbsize", "randomkey", "keys 1*", "info keyspace",
	"subscribe cK", "publish cK m", "client tracking on bcast",
	"client list id 123456789", "client kill id 123456789", `script load "return K"`, "script exists K",
}

func TestNobodyWaitsForALostNode(t *testing.T) {
	need.Long(t)
	for seed := *fromSeed; seed < *fromSeed+*illSeeds; seed++ {
		for _, w := range wardsOf(wardSize(seed)) {
			for _, stalls := range []bool{false, true} {
				t.Run(fmt.Sprint(seed, "/", w, "/stalled before=", stalls), func(t *testing.T) {
					wardScene(t, seed, w, 0, func(s *scene, _ *machine) { s.hangBesideClients(stalls) })
				})
			}
		}
	}
}

// hangBesideClients pauses the primary of a key, while the other nodes get all of besideAHang again and again.
func (s *scene) hangBesideClients(stallsBefore bool) {
	const every = 70 * time.Millisecond
	s.listen(0).do("set k v")
	hung := s.machines[s.preferenceList("k")[0]]
	if stallsBefore {
		s.net.Pause(hung.index)
		s.runFor(400 * time.Millisecond)
		s.net.Resume(hung.index)
		s.runFor(3 * time.Second)
	}
	s.net.Pause(hung.index)
	defer s.net.Resume(hung.index)
	healthy, longest, waiting := s.machinesBut(hung), map[string]time.Duration{}, 0
	for round := range int(1500 * time.Millisecond / every) {
		for i, request := range besideAHang {
			l, sent := s.listen(healthy[(round+i)%len(healthy)].index), time.Now()
			for command := range strings.SplitSeq(strings.ReplaceAll(request, "K", fmt.Sprint(round*100+i)), ";") {
				waiting++
				l.send(command, func(reply redcon.RESP) {
					waiting--
					if longest[request] = max(longest[request], time.Since(sent)); reply.Type == redcon.Error {
						s.t.Errorf("%s: %s", command, reply.Data)
					}
				})
			}
		}
		s.runFor(every)
	}
	s.await(time.Minute, "all replies", func() bool { return waiting == 0 })
	for _, request := range slices.Sorted(maps.Keys(longest)) {
		if longest[request] > hangNoticedWithin {
			s.t.Errorf("%q has waited for %v", request, longest[request])
		}
	}
}

// A change asks all members twice, and changes run one after the other.
func TestChangesOfUsersWaitForNoLostNode(t *testing.T) {
	wardScene(t, 1, wardsOf(3)[0], 0, func(s *scene, hung *machine) {
		s.net.Pause(hung.index)
		defer s.net.Resume(hung.index)
		node, began, ended := s.machinesBut(hung)[0].up(), time.Now(), make(chan error, 3)
		for range cap(ended) {
			s.background.Go(func() { ended <- changeEntry(s.t.Context(), node.Users) })
		}
		s.await(time.Minute, "the changes", func() bool { return len(ended) == cap(ended) })
		if err := errors.Join(<-ended, <-ended, <-ended); err != nil || time.Since(began) > hangNoticedWithin {
			t.Errorf("three changes have taken %v: %v", time.Since(began), err)
		}
	})
}

// Both other nodes are lost for a moment, and no request can do without them.
func TestStallOfAMajorityFailsNoScanAndNoChange(t *testing.T) {
	wardScene(t, 1, wardsOf(3)[2], 0, func(s *scene, spared *machine) {
		for _, m := range s.machinesBut(spared) {
			s.net.Pause(m.index)
			s.loop.after(1200*time.Millisecond, func() { s.net.Resume(m.index) })
		}
		node, changed := spared.up(), make(chan error, 1)
		s.background.Go(func() { changed <- changeEntry(s.t.Context(), node.Users) })
		s.listen(spared.index).expectReply("scan 0", "*2")
		s.await(time.Minute, "the change", func() bool { return len(changed) > 0 })
		if err := <-changed; err != nil {
			t.Error(err)
		}
	})
}

// The second node has no request of its own while the first one waits for the verdict.
func TestEachNodeJudgesASilentPeer(t *testing.T) {
	wardScene(t, 1, wardsOf(3)[0], 0, func(s *scene, hung *machine) {
		healthy := s.machinesBut(hung)
		keys := []string{"a", "b"}
		for i := range keys {
			for s.preferenceList(keys[i])[0] != hung.index {
				keys[i] += "+"
			}
		}
		s.net.Pause(hung.index)
		defer s.net.Resume(hung.index)
		s.listen(healthy[0].index).do("incr " + keys[0])
		s.runFor(200 * time.Millisecond)
		s.listen(healthy[1].index).expectReply("incr "+keys[1], ":1")
	})
}
