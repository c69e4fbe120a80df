package command

import (
	"kvstore/cluster/op"
	"kvstore/storage/budget"
	"kvstore/storage/vary"
)

// reserve reserves memory for a step of the run. A run that has to wait for it is detached first. The large
// replies of a script also wait for their share of script.memory_limit. A series stops at a long reply before that
// is built.
func (t *Tx) reserve(bytes int) error {
	forScript := t.script.running && bytes >= vary.ScriptReply.Or(budget.Large)
	if _, inSeries := t.run.(*shortRun); inSeries && bytes > op.LargeReply {
		return t.Detach()
	}
	held := t.reserved
	if !t.script.running { // the replies of a script's calls become garbage
		t.reserved += bytes
	}
	if !forScript && budget.TryReserve(bytes) == nil {
		return nil
	}
	if err := t.Detach(); err != nil {
		return err
	}
	if forScript {
		if err := t.env.Scripts.AwaitReading(t.Context(), &t.script.reading, bytes); err != nil {
			return err
		}
	}
	return budget.AwaitMore(t.Context(), held, bytes)
}

// reserveReplies reserves for the copy of the steps' replies in that of the command, and for a message that
// carries it. Each may be small, and the steps of other nodes have reserved nothing here.
func (t *Tx) reserveReplies(steps []op.Step) error {
	size := 0
	for i := range steps {
		size += len(steps[i].Out)
	}
	if size < budget.Large {
		return nil
	}
	err := t.reserve(2 * size)
	if err != nil && t.Detached() {
		t.refuse(err)
	}
	return err
}
