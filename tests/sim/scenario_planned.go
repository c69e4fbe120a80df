package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// plannedOperations restarts machines in order and changes the ring, one thing at a time. Nothing fails. In
// some seeds the machines are far apart, and in some all clients contend for the same keys.
func plannedOperations(c *Config, r *rand.Rand) {
	s, isFar := everyCommand{groups: 8}, false
	switch r.IntN(4) {
	case 0:
		s.distance, isFar = 30*time.Millisecond, true
	case 1:
		s.groups, s.distance = 1, time.Duration(3+r.IntN(2))*time.Millisecond
	}
	withScenario(c, r, s)
	c.Members, c.Partitions, c.Single, c.Present = 3+2*r.IntN(2), 4<<r.IntN(2), true, true
	c.Machines, c.Pipeliners, c.Loops, c.Unrecorded = c.Members+1, 8, 1+r.IntN(4), true
	c.Once = slices.Repeat([]Fault{Restart, Restart, ChangeWeight, Join, Decommission}, 3)
	if r.IntN(3) == 0 { // with two replicas a restart would be noticed
		c.Once, c.MinReplicas = slices.Repeat([]Fault{ChangeReplication, ChangeWeight}, 4), 2
	}
	switch {
	case !isFar:
	case r.IntN(3) == 0:
		c.Once = nil
	default:
		c.Timeout = 3 * time.Second // as the guide says
	}
	c.FaultBetween = [2]time.Duration{100 * time.Millisecond, 1500 * time.Millisecond}
	c.Ops, c.OnChange, c.ThinkTime = 400, 160, time.Duration(2+r.IntN(20))*time.Millisecond
	if isFar {
		c.ThinkTime += 10 * s.distance
	}
	c.RingSync, c.Busy = time.Duration(r.IntN(3))*50*time.Millisecond, time.Duration(r.IntN(2))*500*time.Microsecond
}

// everyCommand is a scenario whose clients send every kind of command.
type everyCommand struct {
	groups   int           // of keys
	distance time.Duration // one way, between any two machines
}

func (s everyCommand) begin(w *World) bool {
	for _, m := range w.machines {
		w.net.Slow(m.index, s.distance/2)
	}
	// While a cluster without data takes in a node, all writes wait for several round trips.
	return s.distance == 0 || w.pipeliners[0].do([][]string{{"set", "first", "v"}})
}

// contendedScript holds its keys for several round trips.
const contendedScript = "eval return{redis.call('incr',KEYS[1]),redis.call('incr',KEYS[2])} 2 K.n L.n"

// plannedCommands has a pipeline in each line. K and L stand for two keys, which may be in one slot.
var plannedCommands = []string{
	"set K V; get K; del L",
	"incr K.n; mget K L",
	"mset K V L V; exists K L",
	"multi; incr K.n; incr L.n; exec",
	"watch K; get K; multi; set K V; set L V; exec",
	contendedScript,
	"set K V; rename K L",
	"rpush K.l V; blmove K.l L.l left left 0.1; lpop L.l",
	"rpush K.l V; lmove K.l L.l right left",
	"rpush K.l V; blpop K.l L.l 0.1",
	"hset K.h E V; hgetall K.h; sadd K.s E; sunionstore L.s K.s L.s",
	"scan 0; dbsize; publish K V",
}

func (s everyCommand) draw(c *pipeliner) (pipeline [][]string) {
	group := c.rand.IntN(s.groups)
	names := [][2]string{{"{%d}a", "{%d}b"}, {"a%d", "b%d"}, {"b%d", "a%d"}}[c.rand.IntN(3)]
	pipe := plannedCommands[c.rand.IntN(len(plannedCommands))]
	if s.groups == 1 && c.rand.IntN(2) == 0 {
		names, pipe = [2]string{"a%d", "b%d"}, contendedScript
	}
	keys := strings.NewReplacer("K.", fmt.Sprintf(names[0], group)+".", "L.", fmt.Sprintf(names[1], group)+".")
	for pattern := range strings.SplitSeq(pipe, "; ") {
		words := strings.Split(keys.Replace(pattern), " ")
		for i, word := range words {
			if len(word) == 1 {
				words[i] = c.command([]string{word}, fmt.Sprintf(names[0], group), fmt.Sprintf(names[1], group))[0]
			}
		}
		pipeline = append(pipeline, words)
	}
	return pipeline
}

func (everyCommand) check(r *Result) (string, error) { return "unnoticed", checkUnnoticed(r) }

// checkUnnoticed checks that no client of a machine that stays has got an error of the cluster.
func checkUnnoticed(r *Result) error {
	var failed []*Command
	for _, c := range r.Commands {
		isError := outcomeOfReply(c.Reply) != Acknowledged || strings.HasPrefix(c.Reply, "-ERR ask ")
		if isError && !c.Leaving {
			failed = append(failed, c)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d commands fail while no machine does; the first: %v", len(failed), len(r.Commands), failed[0])
	}
	return nil
}
