package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvstore/tests/lab"
)

// contest is an operation that several clients run on the same keys at the same time.
type contest struct {
	name string
	// keys is the number of keys in a round. Many keys cover more partitions that move; with few
	// keys clients conflict more often.
	keys int
	// alone makes the contest run after all others, with clients that do not pause. They conflict
	// more often within the event loops of one node.
	alone   bool
	clients int
	// next returns the next commands of a client on a key. number differs in each call.
	next func(random *rand.Rand, client int, key string, number int) [][]string
	// check verifies all replies about a key against its final value. The replies of each client
	// are in order. The guarantee holds only while no node is down (docs/use/dynamo.md,
	// The promise of dynamo).
	check func(answers []*answer, left lab.Reply) error
}

// contests returns all contests.
func contests() []contest {
	return []contest{
		{numbers, 12, false, 6, incrementSome, checkNumbers},
		{"takings", 1, true, 12, incrementAndTake, checkTakings},
		{"resets", 12, false, 4, incrementOrSet, checkResets},
		{"winners", 12, false, 6, setFirst, checkWinner},
		{"log", 12, false, 6, appendSome, checkLog},
	}
}

// numbers is the contest whose final count is correct even if nodes were down: see increments.
const numbers = "numbers"

func incrementSome(random *rand.Rand, _ int, key string, _ int) [][]string {
	const most = 3
	return slices.Repeat([][]string{{"INCR", key}}, 1+random.IntN(most))
}

// incrementAndTake makes half of the clients increment a counter, and the other half read and reset
// it. Each key uses one way of resetting.
func incrementAndTake(random *rand.Rand, client int, key string, _ int) [][]string {
	ways := [][]string{{"GETSET", key, "0"}, {"SET", key, "0", "GET"}, {"GETDEL", key}, {"INCRBYFLOAT", key, "0"}}
	command := []string{"INCR", key}
	if client%2 == 0 {
		command = ways[sum(key)%len(ways)]
	}
	const most = 16
	return slices.Repeat([][]string{command}, 1+random.IntN(most))
}

// resetStep is the distance between the values that incrementOrSet sets. No round has so many increments.
const resetStep = 1_000_000

// incrementOrSet makes one client set a counter to ever higher values, and the others increment it.
func incrementOrSet(random *rand.Rand, client int, key string, number int) [][]string {
	if client == 0 {
		return [][]string{{"SET", key, strconv.Itoa(number * resetStep)}}
	}
	return incrementSome(random, client, key, number)
}

func sum(text string) (n int) {
	for _, c := range text {
		n += int(c)
	}
	return n
}

// setFirst makes all clients use the same new key during each short period. Only the first attempts
// at a key can have more than one winner.
func setFirst(random *rand.Rand, client int, key string, number int) [][]string {
	const moment = 20 // milliseconds
	key = fmt.Sprintf("%s:%d", key, time.Now().UnixMilli()/moment)
	value := fmt.Sprintf("%d.%d", client, number)
	if random.IntN(2) == 0 {
		return [][]string{{"SETNX", key, value}}
	}
	return [][]string{{"SET", key, value, "NX"}}
}

func appendSome(_ *rand.Rand, client int, key string, number int) [][]string {
	return [][]string{{"APPEND", key, fmt.Sprintf("%d.%d;", client, number)}, {"APPEND", key, fmt.Sprintf("%d.%d+;", client, number)}}
}

// checkNumbers checks that every INCR replied a different number, that the numbers of each client
// increase, and that the final value is the number of INCRs.
func checkNumbers(answers []*answer, left lab.Reply) error {
	by, last, count := map[string]*answer{}, map[int]int{}, 0
	for _, a := range answers {
		if a.outcome == refused {
			continue
		}
		if other := by[a.reply.Text]; other != nil {
			return fmt.Errorf("two clients got the same number:\n  %v\n  %v", other, a)
		}
		n, err := strconv.Atoi(a.reply.Text)
		if err != nil || n <= last[a.client] {
			return fmt.Errorf("a client that had got %d got less:\n  %v", last[a.client], a)
		}
		by[a.reply.Text], last[a.client] = a, n
		count++
	}
	return checkSum("increments", count, 0, left)
}

// checkTakings checks that the increments equal the sum of the taken values and the final value.
func checkTakings(answers []*answer, left lab.Reply) error {
	counted, taken := 0, 0
	for _, a := range answers {
		switch {
		case a.outcome == refused || a.args[0] == "INCRBYFLOAT":
		case a.args[0] == "INCR":
			counted++
		case !a.reply.Nil:
			n, err := strconv.Atoi(a.reply.Text)
			if err != nil {
				return fmt.Errorf("no number was taken:\n  %v", a)
			}
			taken += n
		}
	}
	return checkSum("increments", counted, taken, left)
}

// checkResets checks that the increments after each SET count from its value, and that the last SET remains.
func checkResets(answers []*answer, left lab.Reply) error {
	got, last := map[int]*answer{}, 0
	for _, a := range answers {
		if a.outcome == refused {
			continue
		}
		if a.args[0] == "SET" {
			last, _ = strconv.Atoi(a.args[2])
			continue
		}
		n, err := strconv.Atoi(a.reply.Text)
		if err != nil || got[n] != nil {
			return fmt.Errorf("a client got no number of its own:\n  %v", a)
		}
		got[n] = a
	}
	since := 0
	for n, a := range got {
		if n%resetStep != 1 && got[n-1] == nil {
			return fmt.Errorf("no client got the number before this one:\n  %v", a)
		}
		if n > last {
			since++
		}
	}
	if n, _ := strconv.Atoi(left.Text); n != last+since {
		return fmt.Errorf("the last SET was to %d, and %d increments followed, but %v is left", last, since, left)
	}
	return nil
}

func checkSum(what string, counted, taken int, left lab.Reply) error {
	if n, err := strconv.Atoi(left.Text); err != nil && !left.Nil || taken+n != counted {
		return fmt.Errorf("there were %d %s; %d were taken, and %v is left", counted, what, taken, left)
	}
	return nil
}

// checkWinner checks that one client has set the key, and that the key has its value.
func checkWinner(answers []*answer, left lab.Reply) error {
	var winner *answer
	ran := false
	for _, a := range answers {
		ran = ran || a.outcome == acknowledged
		if a.outcome == refused || a.reply.Nil || a.reply.Text == "0" {
			continue
		}
		if winner != nil {
			return fmt.Errorf("two clients set the key:\n  %v\n  %v", winner, a)
		}
		winner = a
	}
	if ran && (winner == nil || left.Text != winner.args[2]) {
		return fmt.Errorf("the key has %v, and was set by %v", left, winner)
	}
	return nil
}

// checkLog checks that the value contains every appended piece at the offset of its reply, and
// nothing else.
func checkLog(answers []*answer, left lab.Reply) error {
	length := 0
	for _, a := range answers {
		if a.outcome == refused {
			continue
		}
		piece := a.args[2]
		length += len(piece)
		end, err := strconv.Atoi(a.reply.Text)
		if err != nil || end < len(piece) || end > len(left.Text) || left.Text[end-len(piece):end] != piece {
			return fmt.Errorf("%q is not where it was appended in a value of %d bytes, %.80q...:\n  %v", piece, len(left.Text), left.Text, a)
		}
	}
	if length != len(left.Text) {
		return fmt.Errorf("%d bytes were appended, and %d are there", length, len(left.Text))
	}
	return nil
}

// contestRound is the length of a round.
const contestRound = 250 * time.Millisecond

// arena runs one contest in rounds, each with new keys.
type arena struct {
	contest
	clients []*sender
	find    func(violation)

	decided int                   // number of keys without an unknown outcome
	counted map[string]increments // by key, for numbers; checked when the cluster is whole again
}

func (a *arena) run(ctx context.Context) {
	for number := 0; ctx.Err() == nil; number++ {
		a.round(number)
		time.Sleep(rand.N(contestRound / 4))
	}
	for _, c := range a.clients {
		c.close()
	}
}

// round lets all clients use the same new keys for a while, and checks the replies.
func (a *arena) round(number int) {
	keys := make([]string, a.keys)
	for i := range keys {
		keys[i] = fmt.Sprintf("%s:%d:%d", a.name, number, i)
	}
	until := time.Now().Add(contestRound)
	answers := make([][]answer, len(a.clients))
	var wg sync.WaitGroup
	for i, c := range a.clients {
		wg.Go(func() {
			for n := 0; time.Now().Before(until); {
				var pipeline [][]string
				for _, k := range c.random.Perm(len(keys)) {
					n++
					pipeline = append(pipeline, a.next(c.random, i, keys[k], n)...)
				}
				answers[i] = append(answers[i], c.send(pipeline)...)
				if !a.alone {
					time.Sleep(rand.N(maxStepPause))
				}
			}
		})
	}
	wg.Wait()
	byKey := map[string][]*answer{}
	for i := range answers {
		for j := range answers[i] {
			one := &answers[i][j]
			byKey[one.args[1]] = append(byKey[one.args[1]], one)
		}
	}
	if a.name == numbers {
		for key, of := range byKey {
			var n increments
			for _, one := range of {
				n.add(one.outcome)
			}
			a.counted[key] = n
		}
	}
	a.checkKeys(byKey)
}

// checkKeys checks the keys that have no command with an unknown outcome.
func (a *arena) checkKeys(byKey map[string][]*answer) {
	var keys []string
	var look [][]string
	for key, answers := range byKey {
		if !slices.ContainsFunc(answers, func(one *answer) bool { return one.outcome == unknown }) {
			keys, look = append(keys, key), append(look, []string{"GET", key})
		}
	}
	if len(keys) == 0 {
		return
	}
	for i, left := range a.clients[0].send(look) {
		if left.outcome != acknowledged {
			continue
		}
		a.decided++
		answers := byKey[keys[i]]
		if err := a.check(answers, left.reply); err != nil {
			from := left.sent
			for _, one := range answers {
				from = min(from, one.sent)
			}
			a.find(violation{from: from, to: left.end, excusedByAbsence: true, what: a.name, why: keys[i] + ": " + err.Error()})
		}
	}
}
