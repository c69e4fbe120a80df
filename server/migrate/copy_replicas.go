package migrate

import (
	"errors"
	"strconv"
	"strings"

	"kvstore/cluster/ring"
	"kvstore/resp/client"
)

// errIncomplete says that reads cannot ask all replicas, although all members are up.
var errIncomplete = client.Error("NOQUORUM waiting for a node that is being filled")

// allAnswer returns errIncomplete unless all replicas of each partition answer a read. No member says that another is
// being filled, so it reads a key of each partition. It leaves the connection at the level all.
func allAnswer(c *client.Conn) error {
	info, err := c.Info("ring")
	if err != nil {
		return err
	}
	partitions, _ := strconv.Atoi(info["ring_partitions"])
	var commands client.Commands
	commands.Begin("QUORUM", 3).Word("SET").Word("R").Word("all")
	for i, found := 0, map[int]bool{}; len(found) < min(partitions, ring.Slots); i++ {
		name := []byte("kvstore:export:" + strconv.Itoa(i))
		if p := int(ring.SlotOf(name)) * partitions / ring.Slots; !found[p] {
			found[p] = true
			commands.Begin("EXISTS", 1).Arg(name)
		}
	}
	err = run(c, &commands)
	if reply, _ := errors.AsType[client.Error](err); reply.Code() == "NOQUORUM" {
		return errIncomplete
	}
	return err
}

// whileFilling returns errIncomplete in place of the plain ERR with which such a node refuses a scan.
func whileFilling(err error) error {
	if isRejection(err) && strings.Contains(err.Error(), "is being filled") {
		return errIncomplete
	}
	return err
}
