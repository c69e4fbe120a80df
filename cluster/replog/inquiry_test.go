package replog_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/replog"
)

// newName returns the name of a write that begins a moment later.
func (p *process) newName() replog.Name {
	at, err := p.clock.Now()
	p.c.must(err)
	return replog.Name{Time: at, By: uint32(p.id)}
}

// inquire returns the findings of a leader, once they hold.
func (p *process) inquire(cleared raft.Index, names ...replog.Name) string {
	p.c.Helper()
	term := p.Status().Term
	run, err := p.Admit(term, partitions)
	p.c.must(err)
	found, _, err := run.Inquire(names, cleared)
	p.c.must(err)
	p.expect(run.Mark(0), replog.Done)
	return textOf(found)
}

func textOf(found []replog.Finding) (text string) {
	for _, f := range found {
		text += fmt.Sprintf("%s %q; ", [...]string{"forgotten", "ran", "not run"}[f.Fate], f.Reply)
	}
	return text
}

func TestInquiryFindsAWriteOrBarsIt(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		ran, bare, late := c.at(2).newName(), c.at(2).newName(), c.at(2).newName()
		_, first, err := c.at(0).run("key", "first", replog.Signature{Name: ran, Reply: []byte("reply")}, replog.Signature{Name: bare})
		c.must(err)
		c.at(0).expect(first, replog.Done)
		const want = `ran "reply"; ran ""; not run ""; `
		if got := c.elect(1).inquire(0, ran, bare, late); got != want {
			c.Errorf("the next leader finds %s", got)
		}
		if found, _ := c.at(2).Recall([]replog.Name{ran, bare, late}); textOf(found) != want {
			c.Errorf("a follower finds %s", textOf(found))
		}
		for _, leader := range []func(int) *process{func(int) *process { return c.at(1) }, c.elect} {
			if _, _, err := leader(0).run("key", "late", replog.Signature{Name: late}); err != replog.ErrBarred {
				c.Errorf("a barred write ends with %v", err)
			}
		}
	})
}

func TestLongReplyReachesEachReplicaButNoDisk(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		name, reply := c.at(2).newName(), strings.Repeat("r", 50_000)
		_, written, err := c.at(0).run("key", "value", replog.Signature{Name: name, Reply: []byte(reply)})
		c.must(err)
		for _, m := range c.machines { // so the engines keep the entry for a moment
			m.flushTakes.Store(int64(time.Millisecond))
		}
		c.at(0).endTurn()
		synctest.Wait()
		if kept := c.at(1).db.Streams()[partition].Entries; len(kept) != 1 || len(kept[0].Payload) > 1000 {
			c.Errorf("the engine has %d entries, or the reply", len(kept))
		}
		c.at(0).expect(written, replog.Done)
		settle()
		for i := range c.machines {
			if found, _ := c.at(i).Recall([]replog.Name{name}); string(found[0].Reply) != reply {
				c.Errorf("machine %d finds a reply of %d bytes", i, len(found[0].Reply))
			}
		}
		c.machines[2].kill()
		c.machines[2].start()
		settle()
		c.expectEqual(1)
	})
}

func TestBarOfALaterNameLetsAnEarlierOneRun(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		earlier, later := c.at(2).newName(), c.at(2).newName()
		c.at(0).inquire(0, later)
		_, m, err := c.at(0).run("key", "value", replog.Signature{Name: earlier})
		c.must(err)
		c.at(0).expect(m, replog.Done)
	})
}

// Neither the inquiry nor a late attempt may take a name that has left the tail for one that has never been there.
func TestShortTailForgetsNames(t *testing.T) {
	runCluster(t, settings{limits: replog.Limits{Tail: 1}}, func(c *cluster) {
		leader, ran, barred := c.at(0), c.at(2).newName(), c.at(2).newName()
		_, _, err := leader.run("key", "first", replog.Signature{Name: ran})
		c.must(err)
		leader.inquire(0, barred)
		time.Sleep(time.Second)
		fresh := c.at(2).newName()
		leader.setMany("other", 10, 1)
		time.Sleep(time.Second)
		if got := leader.inquire(0, ran, fresh); got != `forgotten ""; not run ""; ` {
			c.Errorf("the leader finds %s", got)
		}
		if _, _, err := leader.run("key", "late", replog.Signature{Name: barred}); err != replog.ErrBarred {
			c.Errorf("a barred write ends with %v", err)
		}
	})
}
