package coordinator

import (
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// A copy that has missed writes holds deadlines that clients have extended since. So a key counts as
// expired only when a quorum agrees: by a read (ConfirmExpiry), or by acknowledging the write that
// replaces the value (Change.Expired).

// ConfirmExpiry reads a quorum, and tells then whether a key has a deadline that has passed here. That is
// false too if the read fails. No fallback counts: it holds nothing, and would agree with any copy.
// then must not block. The key is borrowed until it is called.
func (c *readCoordinator) ConfirmExpiry(k replica.Key, deadline int64, then func(confirmed bool)) {
	levels, timeout := c.node.LevelsAndTimeout(op.Levels{}, false)
	level := op.Quorum
	if levels.R == op.LocalOne || levels.R == op.LocalQuorum {
		level = op.LocalQuorum
	}
	c.ReadKey(k, op.Levels{R: level, W: op.One, Mode: op.Strict, Timeout: timeout}, func(o *vclock.Object, err error) {
		var shown int64
		if err == nil {
			_, shown = o.Shown()
		}
		then(shown == deadline)
	})
}
