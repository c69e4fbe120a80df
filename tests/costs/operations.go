// Package costs pins what the common operations cost in a cluster of three nodes.
//
// Operations says what is measured. costs.txt has the counts, which TestCosts of package sim
// compares with a simulated cluster. Command statements runs the same operations on real nodes, and compares
// the executed code with the last release.
package costs

import (
	"fmt"
	"slices"
	"strings"
)

// Nodes is the size of the cluster. The client uses node 0, and the last node may be down.
const Nodes = 3

// Modes returns the values of replication.mode in which the operations run.
func Modes() []string { return []string{"sloppy", "strict"} }

// Operation is what a client sends in one packet.
type Operation struct {
	Name string
	// In a command, {0} to {9} stand for hash tags of different partitions, and TURN for a number that is new each time.
	commands [][]string
	prepare  []string // a command that runs first, once for each tag
}

// NameIn returns the name of the operation's row.
func (o Operation) NameIn(mode string, nodeIsDown bool) string {
	if nodeIsDown {
		return o.Name + ", " + mode + ", a node down"
	}
	return o.Name + ", " + mode
}

// enqueue adds a job in the manner of BullMQ. It looks at an absent key, creates one, and changes large collections.
const enqueue = `local id = redis.call('incr', KEYS[1])
if redis.call('exists', KEYS[2]) == 1 then return 0 end
redis.call('hset', KEYS[2], 'name', 'mail', 'data', ARGV[1])
if redis.call('hexists', KEYS[3], 'paused') == 0 then redis.call('lpush', KEYS[4], id) end
redis.call('xadd', KEYS[5], '*', 'event', 'waiting', 'job', id)
return id`

// backlog makes the queue and its stream too large for one record.
const backlog = `for i = 1, 100 do
	redis.call('lpush', KEYS[1], 'an earlier job')
	redis.call('xadd', KEYS[2], '*', 'event', 'waiting', 'job', i)
end
return 1`

// Operations returns the operations in the order in which they run.
func Operations() []Operation {
	value, mset := strings.Repeat("v", 64), []string{"mset"}
	for i := range 10 {
		mset = append(mset, fmt.Sprintf("{%d}many", i), value)
	}
	return []Operation{
		{Name: "SET", commands: [][]string{{"set", "{0}string", value}}},
		{Name: "GET", commands: [][]string{{"get", "{0}string"}}},
		{Name: "INCR", commands: [][]string{{"incr", "{0}counter"}}},
		{Name: "HSET", commands: [][]string{{"hset", "{0}hash", "field", "TURN" + value}}},
		{Name: "MSET", commands: [][]string{mset}},
		{Name: "MULTI", commands: [][]string{{"multi"}, {"incr", "{0}sum"}, {"incr", "{1}sum"}, {"incr", "{2}sum"}, {"exec"}}},
		{Name: "script", commands: [][]string{{"eval", enqueue, "5", "{0}id", "{0}job:TURN", "{0}meta", "{0}wait", "{0}events", value}},
			prepare: []string{"eval", backlog, "2", "{0}wait", "{0}events"}},
	}
}

// Pipelines returns the operations on ten keys. The first one writes what the others read.
func Pipelines() []Operation {
	mget, ofSlot, fill := []string{"mget"}, []string{"mget"}, []string{"mset"}
	for i, get := range onTenKeys("get", "piped") {
		key := fmt.Sprint("{0}slot", i)
		mget, ofSlot, fill = append(mget, get[1]), append(ofSlot, key), append(fill, key, strings.Repeat("v", 64))
	}
	return []Operation{
		{Name: "10 SETs", commands: onTenKeys("set", "piped", strings.Repeat("v", 64))},
		{Name: "10 GETs", commands: onTenKeys("get", "piped")},
		{Name: "MGET", commands: [][]string{mget}},
		{Name: "GET and INCR", commands: [][]string{{"get", "{0}piped"}, {"incr", "{1}counter"}}},
		{Name: "MGET slot", commands: [][]string{ofSlot}, prepare: fill},
	}
}

func onTenKeys(command, key string, args ...string) (commands [][]string) {
	for i := range 10 {
		commands = append(commands, append([]string{command, fmt.Sprintf("{%d}%s", i, key)}, args...))
	}
	return commands
}

// ColdValue returns the value that the keys of Cold have.
func ColdValue() string { return strings.Repeat("v", 2000) }

// Cold returns operations that use each key once. The caller first stores ColdValue there, and gets it onto the disk.
func Cold() []Operation {
	sets, gets := onTenKeys("set", "cold:TURN", ColdValue()), onTenKeys("get", "cold:TURN")
	return []Operation{
		{Name: "SET", commands: sets[:1]}, {Name: "GET", commands: gets[:1]},
		{Name: "3 SETs", commands: sets[:3]}, {Name: "3 GETs", commands: gets[:3]},
	}
}

// Round is the number of turns in which an operation uses each tag once as its first.
const Round = 12

// Tags is a hash tag for each turn of a round. The nodes take turns as their soft primary, so that the cost of a
// round does not depend on the ring.
type Tags [Round]string

// FindTags searches the tags. place returns the partition of a key, and its replicas in the order of their list.
func FindTags(place func(key string) (partition int, replicas []int)) (tags Tags, err error) {
	orders, taken, found := [][]int{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}, {0, 2, 1}, {1, 0, 2}, {2, 1, 0}}, map[int]bool{}, 0
	for n := 1000; n < 10_000; n++ {
		tag := fmt.Sprintf("{%d}", n)
		if partition, replicas := place(tag); !taken[partition] && slices.Equal(replicas, orders[found%len(orders)]) {
			tags[found], taken[partition] = tag, true
			if found++; found == Round {
				return tags, nil
			}
		}
	}
	return tags, fmt.Errorf("no further partition has the replicas %v", orders[found%len(orders)])
}

// AnyTags returns tags for a ring with one partition.
func AnyTags() (tags Tags) {
	for i := range tags {
		tags[i] = fmt.Sprintf("{%d}", 1000+i)
	}
	return tags
}

// Preparation returns the commands that come before the first round.
func (o Operation) Preparation(tags Tags) (commands [][]string) {
	for turn := 0; turn < Round && o.prepare != nil; turn++ {
		commands = append(commands, Operation{commands: [][]string{o.prepare}}.Commands(tags, turn)...)
	}
	return commands
}

// Commands returns the commands of a turn.
func (o Operation) Commands(tags Tags, turn int) (commands [][]string) {
	names := []string{"TURN", fmt.Sprintf("%06d", turn)}
	for i := range 10 {
		names = append(names, fmt.Sprintf("{%d}", i), tags[(turn+i)%Round])
	}
	replacer := strings.NewReplacer(names...)
	for _, command := range o.commands {
		command = slices.Clone(command)
		for i, arg := range command {
			command[i] = replacer.Replace(arg)
		}
		commands = append(commands, command)
	}
	return commands
}
