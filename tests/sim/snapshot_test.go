package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// runWithSnapshots runs a scene with the profile redis. Node 0 leads, and the keys first and second exist.
func runWithSnapshots(t *testing.T, act func(*scene)) {
	onLogsAndRegisters(t, func(t *testing.T) { runWithOneLeader(t, true, act) })
}

// runWithPauses is runWithSnapshots for clusters in which a snapshot needs a pause. One log does not.
func runWithPauses(t *testing.T, act func(*scene)) {
	t.Run("logs", func(t *testing.T) { runWithOneLeader(t, true, act, func(c *Config) { c.Partitions = 2 }) })
	onRegisters(t, func(t *testing.T) { runWithOneLeader(t, true, act) })
}

// takeSnapshot takes a snapshot at a machine. With pauses, writes wait until it is closed.
func (s *scene) takeSnapshot(m int, pauses bool) (snapshot *keyspace.Snapshot) {
	take := s.machines[m].up().Keyspace.Snapshot
	if pauses {
		take = s.machines[m].up().Keyspace.Pause
	}
	s.runBeside("a snapshot", func() (err error) { snapshot, err = take(s.t.Context()); return err })
	return snapshot
}

// runBeside lets the cluster run until a function has succeeded.
func (s *scene) runBeside(what string, blocks func() error) {
	if err := s.tryBeside(what, blocks); err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
}

func (s *scene) tryBeside(what string, blocks func() error) error {
	outcome := make(chan error, 1)
	go func() { outcome <- blocks() }()
	s.await(time.Minute, what, func() bool { return len(outcome) > 0 })
	return <-outcome
}

// stringsIn returns all keys of database 0 in a snapshot, with their values.
func (s *scene) stringsIn(snapshot *keyspace.Snapshot) (pairs []string, err error) {
	get := s.table.Lookup([]byte("get")).Op
	err = s.tryBeside("a read of the snapshot", func() error {
		page, err := snapshot.Scan(s.t.Context(), keyspace.Query{Count: 100, Slots: ring.AllSlots()})
		for _, key := range page.Keys {
			r := &op.Request{Op: get, Key: key, Args: [][]byte{nil, key}, Proto: 2}
			err = errors.Join(err, snapshot.Read(s.t.Context(), page, r))
			_, value := redcon.ReadNextRESP(r.Out)
			pairs = append(pairs, string(key)+"="+value.String())
		}
		return err
	})
	slices.Sort(pairs)
	return pairs, err
}

func (s *scene) expectStrings(snapshot *keyspace.Snapshot, want string) {
	s.t.Helper()
	if got, err := s.stringsIn(snapshot); err != nil || strings.Join(got, " ") != want {
		s.t.Errorf("the snapshot has %v, %v; want %s", got, err, want)
	}
}

func TestSnapshotOutlastsWritesAFlushAndANode(t *testing.T) {
	runWithSnapshots(t, func(s *scene) {
		snapshot, c := s.takeSnapshot(1, false), s.listen(1)
		defer snapshot.Close()
		c.expectReply("rename first third", "+OK")
		c.expectReply("flushall", "+OK")
		s.machines[0].kill()
		s.runFor(2 * time.Minute) // longer than its lease
		s.expectStrings(snapshot, "first=1 second=2")

		s.machines[2].kill()
		s.machines[2].start()
		s.runFor(5 * time.Second)
		if s.c.getsLogs() { // one copy of a log has all keys
			s.expectStrings(snapshot, "first=1 second=2")
		} else if got, err := s.stringsIn(snapshot); err == nil {
			t.Errorf("the image of one node passes for the snapshot: %v", got)
		}
	})
}

func TestWritesWaitBrieflyForASnapshot(t *testing.T) {
	const most = 8 * 2 * oneWay
	runWithSnapshots(t, func(s *scene) {
		writer, slowest := s.listen(2), time.Duration(0)
		var write func()
		write = func() {
			began := time.Now()
			writer.send("mset first 3 second 4", func(redcon.RESP) { slowest = max(slowest, time.Since(began)); write() })
		}
		write()
		for m := range 3 {
			s.listen(m).expectReply("keys fir*", "*1")
			s.runFor(100 * time.Millisecond)
		}
		if slowest > most {
			t.Errorf("a write has waited for %v, want at most %v", slowest, most)
		}
	})
}

// beginSnapshot calls for a snapshot at a machine, and does not wait. The snapshot goes to a channel, unless the context ends.
func (s *scene) beginSnapshot(ctx context.Context, m int, taken chan<- *keyspace.Snapshot) {
	go func() {
		if snapshot, err := s.machines[m].up().Keyspace.Snapshot(ctx); err == nil {
			taken <- snapshot
		}
	}()
}

func TestCallersOfASnapshotShareAPause(t *testing.T) {
	runWithPauses(t, func(s *scene) {
		burst := func(callers int) time.Duration {
			began, taken := time.Now(), make(chan *keyspace.Snapshot, callers)
			for i := range callers {
				s.beginSnapshot(s.t.Context(), i%3, taken)
			}
			s.await(time.Minute, "the snapshots", func() bool { return len(taken) == callers })
			for range callers {
				(<-taken).Close()
			}
			return time.Since(began)
		}
		if few, many := burst(3), burst(90); many > 3*few {
			s.t.Errorf("90 callers have waited for %v, and 3 for %v", many, few)
		}
	})
}

// Node 1 learns late that its snapshot has ended, and the others acknowledge a write meanwhile.
func TestSharedSnapshotBeginsAfterItsCallers(t *testing.T) {
	runWithPauses(t, func(s *scene) {
		taken, writer := make(chan *keyspace.Snapshot, 2), s.listen(0)
		for i := range 16 {
			s.beginSnapshot(s.t.Context(), 1, taken)
			s.runFor(time.Duration(i) * oneWay)
			s.net.Pause(1)
			s.runFor(2 * oneWay)
			isWritten := false
			writer.send(fmt.Sprint("set first ", i), func(redcon.RESP) { isWritten = true })
			s.runFor(4 * oneWay)
			mustHaveIt, later := isWritten, make(chan *keyspace.Snapshot, 1)
			s.beginSnapshot(s.t.Context(), 1, later)
			s.runFor(time.Millisecond)
			s.net.Resume(1)
			s.await(time.Minute, "the snapshots", func() bool { return isWritten && len(taken)+len(later) == 2 })
			(<-taken).Close()
			snapshot := <-later
			if mustHaveIt {
				s.expectStrings(snapshot, fmt.Sprintf("first=%d second=2", i))
			}
			snapshot.Close()
			s.runFor(time.Second)
		}
	})
}

func TestSharedSnapshotOutlastsItsOtherCallers(t *testing.T) {
	runWithPauses(t, func(s *scene) {
		pause := s.takeSnapshot(1, true)
		impatient, giveUp := context.WithCancel(s.t.Context())
		taken := make(chan *keyspace.Snapshot, 4)
		// The first caller has the node's turn, so the others share the next one.
		for _, ctx := range []context.Context{s.t.Context(), impatient, s.t.Context(), s.t.Context()} {
			s.beginSnapshot(ctx, 1, taken)
			s.runFor(10 * time.Millisecond)
		}
		giveUp()
		s.runFor(10 * time.Millisecond)
		pause.Close()
		s.await(time.Minute, "three snapshots", func() bool { return len(taken) == 3 })
		s.listen(1).expectReply("flushall", "+OK")
		for range 3 {
			snapshot := <-taken
			s.expectStrings(snapshot, "first=1 second=2")
			snapshot.Close()
			snapshot.Close()
			s.runFor(time.Second)
		}
	})
}

func TestReadsPassThePauseOfASnapshot(t *testing.T) {
	runWithPauses(t, func(s *scene) {
		var slowest time.Duration
		var read func(l *listener, command string)
		read = func(l *listener, command string) {
			began := time.Now()
			l.send(command, func(r redcon.RESP) {
				if slowest = max(slowest, time.Since(began)); r.Type == redcon.Error {
					s.t.Errorf("%s: %q", command, r.Raw)
				}
				s.loop.after(time.Millisecond, func() { read(l, command) })
			})
		}
		for m := range 3 {
			read(s.listen(m), "get first")
			read(s.listen(m), "mget first second")
		}
		s.runFor(time.Second)
		usual := slowest
		for m := range 3 {
			s.takeSnapshot(m, false).Close()
		}
		if s.runFor(time.Second); slowest > usual+oneWay {
			s.t.Errorf("a read has taken %v beside snapshots, and at most %v before", slowest, usual)
		}
		pause := s.takeSnapshot(1, true)
		s.runFor(time.Second)
		pause.Close()
		if s.runFor(time.Second); slowest < time.Second {
			s.t.Error("reads pass the pause of a transaction")
		}
	})
}

func TestSilentHolderReleasesTheWrites(t *testing.T) {
	runWithPauses(t, func(s *scene) {
		snapshot := s.takeSnapshot(2, true)
		defer snapshot.Close()
		writer, isAnswered := s.listen(1), false
		writer.send("set first 3", func(r redcon.RESP) { isAnswered = r.String() == "OK" })
		if s.runFor(5 * time.Second); isAnswered {
			s.t.Fatal("a write has passed the pause")
		}
		s.net.Pause(2)
		if s.runFor(time.Second); !isAnswered {
			t.Error("the write still waits after a second")
		}
		s.net.Resume(2)
		if s.tryBeside("the check", func() error { return snapshot.Check(s.t.Context()) }) == nil {
			t.Error("the holder does not notice that its pause has ended")
		}
	})
}

func TestScriptsThatCountKeysTakeTurns(t *testing.T) {
	for _, count := range []string{"#redis.call('keys', '*')", "redis.call('dbsize')", "#redis.call('scan', 0)[2]"} {
		runWithSnapshots(t, func(s *scene) {
			admitted, answered := 0, 0
			for i := range 9 {
				script := "if " + count + " < 5 then return redis.call('incr', KEYS[1]) end return 0"
				s.listen(i%3).post(func(r redcon.RESP) {
					if answered++; r.Type != redcon.Integer {
						t.Errorf("%s: %s", count, r.Raw)
					}
					admitted += int(r.Int())
				}, []string{"eval", script, "1", fmt.Sprint("seat", i)})
			}
			if s.await(time.Minute, "the scripts", func() bool { return answered == 9 }); admitted != 3 {
				t.Errorf("%s admits %d of 3", count, admitted)
			}
		})
	}
}

func TestFlushCommitsWithTheOtherWrites(t *testing.T) {
	runWithSnapshots(t, func(s *scene) {
		c, reader, isOver := s.listen(1), s.listen(2), false
		c.post(func(redcon.RESP) { isOver = true }, inMulti([]string{"set", "early", "1"}, []string{"flushall"}, []string{"set", "first", "3"})...)
		for !isOver {
			reader.expectReply("exists first", ":1")
		}
		c.expectReply("keys *", "*1\r\n$5\r\nfirst")

		sloppy := s.listen(1)
		sloppy.do("select 252")
		sloppy.do("set cart 1")
		if r := c.call(inMulti([]string{"flushall"}, []string{"set", "other", "1"})...); !strings.Contains(r.String(), "database 252") {
			t.Errorf("FLUSHALL beside a write and a sloppy key: %s", r.Raw)
		}
		c.expectReply("keys *", "*1\r\n$5\r\nfirst")
		if r := c.call(inMulti([]string{"dbsize"}, []string{"flushall"}, []string{"dbsize"})...); string(r.Raw) != "*3\r\n:1\r\n+OK\r\n:0\r\n" {
			t.Errorf("FLUSHALL as the only write: %q", r.Raw)
		}
		sloppy.expectReply("dbsize", ":0")
	})
}

func TestListingTransactionOutlastsAFollower(t *testing.T) {
	for delay := time.Duration(0); delay < 200*time.Millisecond; delay += 4 * oneWay {
		runWithSnapshots(t, func(s *scene) {
			var reply redcon.RESP
			c := s.listen(0)
			c.post(func(r redcon.RESP) { reply = r }, inMulti([]string{"set", "third", "3"}, []string{"dbsize"}, []string{"flushall"}, []string{"dbsize"})...)
			s.runFor(delay)
			s.net.Pause(2)
			defer s.net.Resume(2)
			if took := s.timeOf(s.machines[1], "get first"); took > time.Second {
				t.Errorf("after %v a read waits for %v", delay, took)
			}
			if s.await(time.Minute, "the transaction", func() bool { return len(c.waiting) == 0 }); string(reply.Raw) != "*4\r\n+OK\r\n:3\r\n+OK\r\n:0\r\n" {
				t.Errorf("after %v: %q", delay, reply.Raw)
			}
		})
	}
}
