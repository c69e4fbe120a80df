package txn

import (
	"testing"
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/tests/pinned"
)

func TestPinned020Branches(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", []byte{branchCommitHeld, branchReport, branchVote, branchCommitAlone, branchJournal, branchForgetRun})
	p.Check("trust", []byte{byte(trustAnyCopy), byte(trustLeader)})
	g := newWriteBatch(newLoneCoordinator(t))
	for id := range uint64(2) {
		j := new(writes.Job)
		j.To.Origin, j.To.OriginID = 2, 300+id
		j.SetReply([]byte("reply"))
		g.jobs = append(g.jobs, j)
	}
	if !g.listReplies() {
		t.Fatal("the writes were given up")
	}
	p.Check("list of replies", g.replies[0].Body)
}

func TestPinned030Branches(t *testing.T) {
	pinned.Open(t).Check("methods", []byte{branchProlong})
}

func TestPinned040Branches(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", []byte{branchRunTagged})
	p.Check("tag", stepTag{wave: 300, by: nodestate.Writer{Node: 2, Client: 3, Request: 4}}.append(nil))
}

func TestPinned060Branches(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", []byte{branchClaim, branchRun, branchRenew, branchCommit, branchRelease, branchForget})
	p.Check("new methods", []byte{branchTakePlace, branchLeavePlace, wire.WithdrawMethod})
	step := &op.Step{Op: &op.Op{Name: "set"}, DB: 1, Proto: 3, Key: []byte("key"), Args: [][]byte{[]byte("value"), nil}}
	p.Check("step", message.AppendStep(nil, step))
	p.Check("finding of a missing key", message.AppendNumber(nil, step.Finding()))
	step.Found, step.Took = true, 300*time.Microsecond
	p.Check("finding of a long step", message.AppendNumber(nil, step.Finding()))
}

func TestPinned070Branches(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", []byte{branchRunAt})
	p.Check("instant", instant{time.UnixMicro(2e15), 300 * time.Microsecond}.append(nil))
}

func TestPinned090Branches(t *testing.T) {
	p, run := pinned.Open(t), journal.ID{Node: 2, Number: 300}
	p.Check("methods", []byte{branchWorking, branchFlushed})
	p.Check("report of a flush", wire.Append(nil, runMessage(branchFlushed, run, nil)))
	c, now := newLoneCoordinator(t), time.Now()
	c.journals.work.here[run] = workingBranch{partitions: []ring.Partition{0}, since: now.Add(-time.Hour), until: now.Add(time.Hour)}
	body := c.dueTells(now)[c.node.Options.Self]
	p.Check("working", body)
	if c.hearOfWork(body); !c.journals.work.takeHeard()[run] {
		t.Error("the run is not read from the message")
	}
}

func TestPinned0100Journals(t *testing.T) {
	p, o := pinned.Open(t), &vclock.Object{Term: 300}
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	overflow := replica.Key{DB: replica.Journals, Name: []byte("Oab")}
	large := message.AppendEntry(nil, 0, overflow, nodestate.AppendStamp(nil, 0x0102030405060708, o.Append(nil)))
	if p.Check("effects of a large entry", large); !isLarge(journal.Entry{Effects: large}) {
		t.Error("the stamps are taken for effects")
	}
	w := &journalWrite{j: &openJournal{key: replica.Key{DB: replica.Journals, Name: []byte("ab")}, tenure: &term.Tenure{Term: 300}}}
	w.setEffects([]byte("effects"), nil)
	p.Check("decided effects", w.enc)
}
