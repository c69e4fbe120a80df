package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// way is how a move learns of the writes of its source.
type way int

const (
	byStream  way = iota // as a replica
	byNotices            // by a copier
	byScan               // not at all, so the writers must be stopped
)

// trial is what the masters of a source have refused. No part of it changes the source, or makes it fork.
type trial struct {
	stream, notices, pause error
	hidesSwaps             bool
	hidden                 string // warnings of replicas
	sampled                int64
	refused                refusals // among the sampled keys
	losses                 losses   // among the sampled keys
	unknown                examples // sampled keys in an encoding that package rdb lacks
	isNewer                bool     // a sampled key has a newer version of the format
}

// wayFor chooses the way of a move, and says so. A move that resumes keeps its way.
func (m *mover) wayFor(ctx context.Context, resumes bool) (way, error) {
	switch {
	case resumes && m.record.ByNotices:
		return byNotices, nil
	case resumes:
		return byStream, nil
	}
	t, err := m.try(ctx)
	if err != nil {
		return 0, err
	}
	return m.explain(t, m.notes), nil
}

// tryAll is the part of Check that tries the move.
func (m *mover) tryAll(s *session, found *findings) error {
	t, err := m.try(s.ctx)
	if err != nil {
		return err
	}
	found.add(t.losses.findings("kvstore"))
	var unreadable error
	if m.explain(t, m.Text) == byStream {
		unreadable = t.forecastSnapshot(m.Text)
	}
	if _, err := s.requireEmpty(m.Replace, "they are deleted"); err != nil {
		fmt.Fprintln(m.Text, "warning:", err)
	}
	fmt.Fprintf(m.Text, "read a sample of %s, and compared none; not checked: any other keys, and the right and the room to write to kvstore\n", counted(t.sampled, "key"))
	return errors.Join(unreadable, t.refused.check(m.Text, m.Skip))
}

// forecastSnapshot returns an error if the sample shows that the move cannot read the snapshot, and warns if it may not.
func (t trial) forecastSnapshot(out io.Writer) error {
	if t.unknown.n > 0 {
		return fmt.Errorf("the move would stop at the snapshot, also with --skip, for the unknown encoding of %s: %s\n%s", counted(t.unknown.n, "sampled key"), &t.unknown, scanAdvice)
	}
	if t.isNewer {
		fmt.Fprintf(out, "warning: the source writes a newer format, in which the sample has nothing unknown. If the snapshot has, the move stops before its first write\n%s\n", scanAdvice)
	}
	return nil
}

// explain prints the way that follows from a trial, and returns it.
func (m *mover) explain(t trial, out io.Writer) (w way) {
	const once = "the move copies all keys once by SCAN, so the writers must be stopped"
	switch {
	case m.Scan && m.old != nil:
		fmt.Fprintln(out, once)
		return byNotices
	case m.Scan:
		fmt.Fprintln(out, once)
		return byScan
	case m.old != nil:
		w = byNotices
		fmt.Fprintln(out, "the source is kvstore, so the move follows it by CLIENT TRACKING")
	case t.stream == nil:
		fmt.Fprintln(out, "the move follows the source as a replica, by PSYNC")
	case t.notices == nil:
		w = byNotices
		fmt.Fprintf(out, "the source refuses PSYNC (%v), so the move follows it by CLIENT TRACKING\n", t.stream)
	default:
		fmt.Fprintf(out, "the source refuses PSYNC (%v) and CLIENT TRACKING (%v)\nas with --scan, %s\n", t.stream, t.notices, once)
		return byScan
	}
	if w == byNotices && t.hidesSwaps {
		fmt.Fprintln(out, "warning: without INFO commandstats the move cannot see SWAPDB, so finish may have to compare all keys during its pause")
	}
	if m.Databases.isOne {
		fmt.Fprintln(out, "finish pauses the writes to all databases of the source; with --pause 0 only the writers of this one must be stopped")
	}
	if fmt.Fprint(out, t.hidden); t.pause != nil {
		fmt.Fprintf(out, "warning: the move cannot pause the source (%v); to finish safely, stop all writers, and then run kvstore move finish --pause 0\n", t.pause)
	}
	return w
}

// try sends each master the commands of a move. It returns an error if no way is left.
func (m *mover) try(ctx context.Context) (t trial, err error) {
	t.refused, t.losses = refusals{}, losses{}
	for _, shard := range m.from.shards {
		if err := m.tryMaster(ctx, shard, &t); err != nil {
			return t, fmt.Errorf("the move cannot read the source at %s: %w", shard.host, err)
		}
	}
	if m.Check && !m.Scan && m.old == nil { // a replica that cannot be reached takes seconds
		h := &hold{from: m.from, length: time.Minute}
		if err := h.survey(ctx); isFatal(err) {
			t.pause = cmp.Or(t.pause, err)
		}
		t.hidden = h.warnOfHidden()
	}
	return t, nil
}

func (m *mover) tryMaster(ctx context.Context, of *shard, t *trial) error {
	at, err := m.from.track(ctx, of, new(notices))
	for giveUp := time.Now().Add(blindFor); errors.Is(err, errNotNow) && time.Now().Before(giveUp); {
		_ = sleep(ctx, retryPause) // track fails too
		at, err = m.from.track(ctx, of, new(notices))
	}
	if full, _ := errors.AsType[client.Error](err); full.Code() == "OOM" { // a full Redis 8.8 refuses SUBSCRIBE, which the other ways do not need
		if at, err = m.from.track(ctx, of, nil); err == nil {
			at.untracked = full
		}
	}
	if err != nil {
		return err
	}
	defer at.close()
	if err := at.dbs.checkReach(at.Conn, "it", false); err != nil {
		return err
	}
	if _, err := at.libraries(); err != nil {
		return fmt.Errorf("list its functions: %w", err)
	}
	if m.Check {
		if err := t.sample(at, m.to); err != nil {
			return err
		}
	}
	stats, _ := at.Do("INFO", "commandstats") // the next command meets an error of the link too
	t.hidesSwaps = t.hidesSwaps || len(callsOf(stats)) == 0 && at.dbs.mayBeSwapped()
	if _, err := at.Do("CLIENT", "PAUSE", "never", "WRITE"); !isAboutNumber(err) {
		t.pause = cmp.Or(t.pause, err)
	}
	if m.old != nil {
		if _, err := m.old.findMembers(ctx, at.Conn); err != nil {
			fmt.Fprintln(m.notes, "warning: the move cannot finish until it reaches all nodes of the source:", err)
		}
		return at.untracked
	}
	if m.Scan {
		return nil
	}
	refusal, err := tryStream(at.Conn)
	t.stream, t.notices = cmp.Or(t.stream, refusal), cmp.Or(t.notices, at.untracked)
	return err
}

// isAboutNumber reports whether a server would have run a command, if that had had a number in the place of a word.
func isAboutNumber(err error) bool {
	return err != nil && strings.Contains(err.Error(), "not an integer")
}

// tryStream returns the reply with which a server refuses replicas, or nil. Redis checks the right to PSYNC first. It
// then rejects the call for the replies that it has yet to send, or else for its offset.
func tryStream(c *client.Conn) (refusal, err error) {
	var commands client.Commands
	replies, err := c.All(commands.Begin("REPLCONF", 2).Word("capa").Word("eof").Begin("PSYNC", 2).Word("?").Word("never"))
	if err != nil { // a proxy may hang up
		return err, nil
	}
	switch refusal = replies[1].Err(); {
	case passes(refusal):
		return nil, refusal
	case refusal == nil, isAboutNumber(refusal), strings.Contains(refusal.Error(), "pending output"):
		return replies[0].Err(), nil
	}
	return refusal, nil
}

// sample reads the first keys of each database as a move would.
func (t *trial) sample(at *tracker, to *target) error {
	at.readFor(to)
	dbs, _, err := at.dbs.used(at.Conn)
	for i := 0; i < len(dbs) && err == nil; i++ {
		err = t.sampleDatabase(at, dbs[i], to)
	}
	return err
}

func (t *trial) sampleDatabase(at *tracker, db int, to *target) error {
	names, _, err := scanPage(at.Conn, at.dbs.own(db), "0")
	if err != nil || len(names) == 0 {
		return err
	}
	keys, err := at.readSome(db, names)
	if err != nil {
		return err
	}
	marks, small := streamMarks{}, [][]byte{}
	for _, d := range keys {
		k := key{db, string(d.name)}
		t.isNewer = t.isNewer || rdb.IsNewer(d.payload)
		t.losses.set(k, d.loss)
		if d.isUnknown {
			t.unknown.add(k)
		}
		if d.fitsSample() {
			small = append(small, d.name)
		}
		if why := cmp.Or(to.refuseKey(k), d.refused); why != nil {
			t.refused.add(why, k)
		} else if d.kind == rdb.Stream && at.untracked == nil {
			marks[k] = d.mark
		}
	}
	t.sampled += int64(len(keys))
	_, err = at.lacking(db, names[:1])
	_, plainErr := readPlainly(at.Conn, at.dbs.own(db), small[:min(len(small), sampleBatch)])
	return cmp.Or(err, plainErr, marks.noticeChanges(at, new(notices)))
}
