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
// being filled, so it reads a key of each partition. It leaves the connection at the level all. The reads are not
// pipelined, because a strict node runs a pipeline as a series, for which a majority answers at any level.
func allAnswer(c *client.Conn) error {
	info, err := c.Info("ring")
	if err != nil {
		return err
	}
	partitions, _ := strconv.Atoi(info["ring_partitions"])
	_, err = c.Do("QUORUM", "SET", "R", "all")
	for i, found := 0, map[int]bool{}; err == nil && len(found) < min(partitions, ring.Slots); i++ {
		name := "kvstore:export:" + strconv.Itoa(i)
		if p := int(ring.SlotOf([]byte(name))) * partitions / ring.Slots; !found[p] {
			found[p] = true
			_, err = c.Do("EXISTS", name)
		}
	}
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
