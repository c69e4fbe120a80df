package command

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

var mergeHistories = flag.Uint64("histories", 40, "random histories of each type in TestDeadlinesSurviveMerges")

// mergedType has the commands on the key k of one type. N is a small number.
type mergedType struct {
	name          string
	writes, takes []string // the second can empty the key
}

var mergedTypes = []mergedType{
	{"string", []string{"append k x", "set k v keepttl", "setrange k 1 x"}, []string{"getdel k"}},
	{"counter", []string{"incr k", "incrbyfloat k 0.5"}, []string{"getdel k"}},
	{"HyperLogLog", []string{"pfadd k N"}, nil},
	{"bitmap", []string{"setbit k 9000N 1"}, nil},
	{"hash", []string{"hset k N v", "hincrby k cN 1"}, []string{"hdel k 0 1 2 c0 c1 c2", "hdel k N", "hexpire k 0 fields 1 N"}},
	{"set", []string{"sadd k N"}, []string{"spop k 9", "srem k N", "smove k other N", "sinterstore k k none"}},
	{"sorted set", []string{"zadd k N mN", "zincrby k 1 N"}, []string{"zremrangebyrank k 0 -1", "zpopmin k", "zrangestore k none 0 -1"}},
	{"list", []string{"rpush k N"}, []string{"ltrim k 1 0", "lpop k", "lmove k other left left"}},
	{"stream", []string{"xadd k * f N"}, nil},
	{"Bloom filter", []string{"bf.add k N"}, nil},
	{"JSON", []string{"json.set k $ N"}, []string{"json.del k"}},
}

var removalsOfAnyKey = []string{"del k", "unlink k", "expire k 0", "rename k gone"}

// centres are data centres of one node each, with one clock.
type centres struct {
	*testing.T
	sides []*fakeClient
	now   int64
	story []string
}

func newCentres(t *testing.T, n int, rules vclock.Rules) *centres {
	c := &centres{T: t, now: testNow}
	env := newFakeClient(t)
	for i := range n {
		side, own := *env, *env.env
		side.node, side.env = newFakeNode(), &own
		side.node.id, side.node.rules, own.Requests = vclock.Incarnation(i+1), rules, side.node
		c.sides = append(c.sides, &side)
	}
	return c
}

var distantRules = vclock.Rules{Sums: true, Distant: true, KeepsDeadlines: true, Fractions: true}

// run runs commands, which semicolons separate, and returns the last reply.
func (c *centres) run(side int, commands string) (reply string) {
	for command := range strings.SplitSeq(commands, ";") {
		c.now++
		c.story = append(c.story, fmt.Sprintf("%d: %s", side, command))
		reply = c.ask(side, command)
	}
	return reply
}

func (c *centres) ask(side int, command string) string {
	c.sides[side].node.now = c.now
	return oneLine(c.sides[side].do(strings.Fields(command)...))
}

// record returns the encoded object of k, or nil.
func (c *centres) record(side int) []byte {
	if o := c.sides[side].node.objects[fakeKey{0, "k"}]; o != nil {
		return o.Append(nil)
	}
	return nil
}

func (c *centres) send(from, to int) {
	c.story = append(c.story, fmt.Sprintf("%d to %d", from, to))
	var held, sent, both vclock.Object
	for o, record := range map[*vclock.Object][]byte{&held: c.record(to), &sent: c.record(from)} {
		if err := o.Decode(record); err != nil && record != nil {
			c.Fatalf("%v after %q", err, c.story)
		}
	}
	if vclock.Merge(&both, &held, &sent); !both.Empty() {
		c.sides[to].node.objects[fakeKey{0, "k"}] = both.Clone()
	}
}

// exchange makes two sides equal.
func (c *centres) exchange() {
	c.send(0, 1)
	c.send(1, 0)
}

// expect checks a reply at all sides.
func (c *centres) expect(command, want string) {
	c.Helper()
	for side := range c.sides {
		if got := c.ask(side, command); got != want {
			c.Errorf("%s is %q at %d, want %q, after %q", command, got, side, want, c.story)
		}
	}
}

// A write that a removal has not seen keeps its deadline, whichever is later, and within one data centre too.
func TestRemovalTakesNoDeadline(t *testing.T) {
	need.Long(t)
	const until = "1900000000"
	for _, kind := range mergedTypes {
		first, next := strings.ReplaceAll(kind.writes[0], "N", "0"), strings.ReplaceAll(kind.writes[0], "N", "1")
		for _, removal := range slices.Concat(removalsOfAnyKey, kind.takes) {
			for variant := range 8 {
				rules, isKnown, isLater := distantRules, variant&1 != 0, variant&2 != 0
				if rules.Distant = variant&4 != 0; !rules.Distant && kind.name == "counter" {
					continue // a removal hides the earlier increments there, for which it needs a cluster
				}
				c, write := newCentres(t, 2, rules), next+";expireat k "+until
				if c.run(0, first); isKnown {
					write = next
					c.run(0, "expireat k "+until)
				}
				c.exchange()
				commands := [2]string{write, strings.ReplaceAll(removal, "N", "0")}
				for _, side := range map[bool][]int{true: {0, 1}, false: {1, 0}}[isLater] {
					c.run(side, commands[side])
				}
				if c.exchange(); c.ask(0, "exists k") == ":1" {
					c.expect("expiretime k", ":"+until)
					c.run(1, next)
					c.exchange()
					c.expect("expiretime k", ":"+until)
				}
			}
		}
	}
}

// A key that begins anew has lost the deadline that its writer knew, and gets one that it did not know.
func TestNewKeyEndsOnlyKnownDeadlines(t *testing.T) {
	for _, anew := range []string{"del k;sadd k b", "spop k;sadd k b", "sadd other b;sunionstore k other", "sadd other b;rename other k"} {
		for write, want := range map[string]string{"sadd k c": ":-1", "sadd k c;expireat k 1900000001": ":1900000001"} {
			c := newCentres(t, 2, distantRules)
			c.run(0, "sadd k a;expireat k 1900000000")
			c.exchange()
			c.run(0, write)
			c.run(1, anew)
			c.exchange()
			c.expect("expiretime k", want)
		}
	}
}

func TestKeptFieldTakesNoDeadline(t *testing.T) {
	c := newCentres(t, 2, distantRules)
	c.run(0, "hset k f a")
	c.exchange()
	c.run(0, "hexpireat k 1900000000 fields 1 f")
	c.run(1, "hsetex k keepttl fields 1 f b")
	c.exchange()
	c.expect("hexpiretime k fields 1 f", "*1 :1900000000")
	c.expect("hget k f", "$1 b")
}

// modelled is a write as the model keeps it.
type modelled struct {
	saw     map[int]bool
	exists  bool  // the key, afterwards
	timers  []int // the changes that may have set the deadline which it has left; nil for none
	removes bool  // it has asked for no deadline, or continues a change that has
}

// standing returns the known changes that no other known one has seen.
func standing(changes []modelled, known map[int]bool) (last []modelled) {
	rest := maps.Clone(known)
	for i := range known {
		maps.DeleteFunc(rest, func(j int, _ bool) bool { return changes[i].saw[j] })
	}
	for i := range rest {
		last = append(last, changes[i])
	}
	return last
}

// needsDeadline reports whether one of some concurrent changes has left a deadline, and none has taken that away. A
// change takes it by asking, or by leaving the key without a deadline although it has seen that one.
func needsDeadline(last []modelled) bool {
	var timers []int
	for _, c := range last {
		if c.removes {
			return false
		}
		timers = append(timers, c.timers...)
	}
	return timers != nil && !slices.ContainsFunc(last, func(c modelled) bool {
		return c.exists && c.timers == nil && slices.ContainsFunc(timers, func(i int) bool { return c.saw[i] })
	})
}

// In random histories, only a command that asks for it takes a deadline away. And the head of a record, from which
// KEYS lists, has no key that commands do not find. In half of the histories deadlines pass.
func TestDeadlinesSurviveMerges(t *testing.T) {
	need.Long(t)
	judged, doubted := 0, 0
	for _, kind := range mergedTypes {
		for seed := range *mergeHistories {
			r, c, passes := rand.New(rand.NewPCG(seed, 7)), newCentres(t, 2+int(seed/2%2), distantRules), seed%2 == 0
			pool := slices.Concat(kind.writes, kind.writes, kind.takes, removalsOfAnyKey[r.IntN(4):][:1], []string{"expire k 900N", "expire k 900N"})
			if passes {
				pool = append(pool, "pexpire k 1N", "pexpire k N1", "persist k", "hpexpire k 1N fields 1 N", "sadd k N")
			} else if seed%8 == 1 {
				pool = append(pool, "persist k")
			}
			var changes []modelled
			known := []map[int]bool{{}, {}, {}}
			for range 60 {
				side, from := r.IntN(len(c.sides)), r.IntN(len(c.sides))
				if r.IntN(3) == 0 {
					c.send(from, side)
					maps.Copy(known[side], known[from])
				} else if next, ok := c.change(side, r, pool, standing(changes, known[side]), len(changes)); ok {
					next.saw = maps.Clone(known[side])
					known[side][len(changes)], changes = true, append(changes, next)
				}
				if !passes && needsDeadline(standing(changes, known[side])) {
					if judged++; c.ask(side, "ttl k") == ":-1" {
						t.Fatalf("%s, seed %d: %d has no deadline after %q", kind.name, seed, side, c.story)
					}
				}
				doubted += c.checkHead(side)
			}
		}
	}
	if judged == 0 || doubted == 0 {
		t.Errorf("%d deadlines were needed, and %d heads have shown too much", judged, doubted)
	}
}

// change runs a random command after some concurrent changes. ok is false if it has written nothing.
func (c *centres) change(side int, r *rand.Rand, pool []string, after []modelled, id int) (next modelled, ok bool) {
	command, before := strings.ReplaceAll(pool[r.IntN(len(pool))], "N", fmt.Sprint(r.IntN(3))), c.record(side)
	c.run(side, command)
	ttl := c.ask(side, "ttl k")
	next.exists, next.removes = ttl != ":-2", command == "persist k"
	for _, earlier := range after {
		if next.removes = next.removes || earlier.removes && ttl[1] == '-'; ttl[1] != '-' {
			next.timers = append(next.timers, earlier.timers...)
		}
	}
	if ttl[1] != '-' && (strings.HasPrefix(command, "expire") || next.timers == nil) {
		next.timers = []int{id}
	}
	return next, !slices.Equal(before, c.record(side))
}

// checkHead compares what a scan concludes from the head of k with TYPE. It returns 1 if the scan has to look closer.
func (c *centres) checkHead(side int) (doubted int) {
	record := c.record(side)
	_, kind, deadline, err := vclock.PeekNewest(record)
	isListed := err == nil && kind != vclock.Tombstone && !vclock.Expired(deadline, c.now)
	switch exists := c.ask(side, "type k") != "+none"; {
	case isListed == exists:
		return 0
	case exists || !vclock.PeekMayShowNothing(record):
		c.Fatalf("the head at %d says %v until %d, and the key exists: %v, after %q", side, kind, deadline, exists, c.story)
	}
	return 1
}
