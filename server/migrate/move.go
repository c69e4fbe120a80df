package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/resp/client"
)

// MoveOptions are the arguments of Move and of Back.
type MoveOptions struct {
	From, To  client.Address
	Dir       string   // for the spool, and for the exchange with Finish
	Check     bool     // only try what the move needs
	Scan      bool     // copy by SCAN and DUMP, and end
	Ignore    []string // commands that kvstore may lack
	Accept    []string // names of gaps
	Replace   bool     // the target may have keys
	Skip      bool     // leave out what kvstore cannot take
	Databases Selection
	JSON      bool // print each Status as JSON
	// If the address of Redis is a Sentinel: the name of the master, and a login for a Sentinel that refuses the master's.
	Master, SentinelUser, SentinelPassword string
	// Parse returns the error with which this program refuses the arguments of a call, or nil.
	Parse func(args [][]byte) error
	// CheckUser returns the error with which this program refuses the rules of a user, or nil.
	CheckUser func(name string, rules []string) error
	// Since has the commands of this program that Redis has too, each with the version of Redis that has added it.
	Since map[string]string
	Output
}

// mover is a running move.
type mover struct {
	MoveOptions
	directory
	from      *source
	old       *target // the source, if it is kvstore
	to        *target
	notes     io.Writer // for warnings
	followers []*follower
	access    *access
	misfits   *misfits
	helpers   sync.WaitGroup // of supervise
	record    record
	replaces  bool        // the target has keys from before the move
	hasCopy   atomic.Bool // the target may have keys of the source
	switched  atomic.Bool // the cut-over is complete
	held      *hold       // by that cut-over; valid once switched is set
}

// Move follows a running server until ctx ends, or until the source stops after Finish.
func Move(ctx context.Context, o MoveOptions) (err error) {
	m := &mover{MoveOptions: o, directory: directory(o.Dir), notes: o.Progress}
	if m.to, err = openTarget(ctx, o.To, o.Databases.atDestination()); err != nil {
		return err
	}
	if m.from, err = openSource(ctx, "the source", o.From, o.Databases, o); err != nil {
		return err
	}
	if err := m.openOld(ctx); err != nil {
		return err
	}
	m.to.warnOfEviction(m.notes)
	s := m.to.session(ctx)
	defer s.close()
	resumes := false
	if m.hasDir() {
		lock, err := m.lock()
		if err != nil {
			return err
		}
		defer lock.Close()
		if resumes, err = m.readRecord(); err != nil {
			return err
		}
	}
	if m.access, err = openAccess(m.from, o.CheckUser, m.memory(usersFile, resumes), m.notes); err != nil {
		return err
	}
	if m.misfits, err = openMisfits(o.Parse, m.memory(misfitsFile, resumes), m.notes); err != nil {
		return err
	}
	found, err := m.checkApplication(s, o.Ignore, false)
	if o.Check {
		return m.checkAll(s, found, err)
	}
	m.access.announce(found)
	if fmt.Fprint(m.notes, warnOfLibraries(m.from, s)); err != nil {
		return err
	}
	confirmCommands(found, m.notes)
	isEmpty, err := s.requireEmpty(o.Replace || resumes, "they are deleted")
	if err != nil {
		return err
	}
	m.replaces = !isEmpty && !resumes
	_, unaccepted := found.judge(o.Accept)
	switch way, err := m.wayFor(ctx, resumes); {
	case err != nil:
		return err
	case unaccepted != nil && (o.Scan || way == byScan): // no finish follows, which could accept the gaps
		return unaccepted
	case way == byStream:
		return m.follow(ctx, resumes)
	case way == byNotices:
		return m.copy(ctx, resumes)
	}
	return m.scan(s)
}

// makeRoom comes before the first write. It flushes the keys that the move replaces, because a flush leaves a
// checkpoint. Without that right the first pass deletes them one by one.
func (m *mover) makeRoom(s *session) error {
	if !m.replaces {
		return nil
	}
	err := s.flush()
	if isDenial(err) {
		fmt.Fprintf(m.notes, "warning: kvstore refuses a flush (%v), so it keeps no checkpoint of the keys that the move deletes\n", err)
		return nil
	}
	return err
}

// openOld opens a source that is kvstore as a cluster.
func (m *mover) openOld(ctx context.Context) (err error) {
	if !m.from.isKvstore {
		return nil
	}
	if m.old, err = openTarget(ctx, m.from.address, m.Databases); err == nil && m.old.id == m.to.id {
		err = fmt.Errorf("%s and %s are the same cluster, which cannot move to itself", m.From, m.To)
	}
	return err
}

// copy moves by a copier.
func (m *mover) copy(ctx context.Context, resumes bool) error {
	defer m.helpers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c := newCopier(m.notes)
	to := &toCluster{clusterSide{c: c, cluster: m.to, name: "kvstore"}, m, &lookout{to: m.to, notes: m.notes}, map[string]bool{}}
	c.expiring = newExpiringNames()
	if c.to = to; m.old != nil {
		c.from, to.name = &fromCluster{clusterSide: clusterSide{c: c, cluster: m.old, name: "the old cluster"}}, "the new cluster"
	} else {
		c.from = &fromRedis{redisSide: redisSide{c: c, servers: m.from}, target: m.to, dir: m.Dir, file: m.memory(processesFile, resumes)}
		m.helpers.Go(func() { m.from.seekReplicas(ctx) })
		m.helpers.Go(func() {
			for ; ctx.Err() == nil; _ = sleep(ctx, time.Second) {
				_, _ = m.from.survey(ctx) // the groups learn which replicas may take over
			}
		})
	}
	m.record.ByNotices = true
	b := newCopying("move", m.MoveOptions, c, m.record)
	m.helpers.Go(func() { m.followUsers(ctx, b.status) })
	return b.run(ctx, resumes)
}

// checkAll is a move with Check. found and lacking are the result of checkApplication.
func (m *mover) checkAll(s *session, found findings, lacking error) error {
	fmt.Fprint(m.Text, warnOfLibraries(m.from, s), m.to.forecastEviction(s.ctx, m.from, m.Databases))
	if err := m.misfits.sample(s.ctx, m.from, m.to); err != nil {
		found.warn("the options of calls are not checked, because MONITOR fails: %v", err)
	}
	_, options := m.misfits.check(m.Ignore)
	if lacking = errors.Join(lacking, options, context.Cause(s.ctx)); lacking == nil {
		confirmCommands(found, m.Text)
	}
	unfit := m.tryAll(s, &found)
	warnings, unaccepted := found.judge(m.Accept)
	fmt.Fprint(m.Text, warnings)
	return errors.Join(lacking, unfit, unaccepted)
}

// confirmCommands says that kvstore lacks no command, if that was checked.
func confirmCommands(found findings, out io.Writer) {
	if !found.has(gapUnchecked) {
		fmt.Fprintln(out, "kvstore has the commands that the application has used")
	}
}

func (m *mover) hasDir() bool { return !m.Scan && !m.Check }

// memory returns the path of a file that only a move that resumes may find, or "" if there is no directory.
func (m *mover) memory(name string, resumes bool) string {
	if !m.hasDir() {
		return ""
	}
	if !resumes {
		_ = os.RemoveAll(m.path(name)) // its first write reports errors
	}
	return m.path(name)
}

// readRecord reports whether the directory has this move already.
func (m *mover) readRecord() (resumes bool, err error) {
	slots := xxhash.New()
	for _, s := range m.from.shards {
		fmt.Fprint(slots, s.slots)
	}
	m.record = record{From: m.From.Host, To: m.to.id, Master: m.from.name, Databases: m.Databases.String(), Slots: slots.Sum64()}
	if m.old != nil {
		m.record.From = "the cluster " + m.old.id
	}
	old, resumes, err := m.resumes(func(old record) bool {
		return old.To == m.record.To && old.Databases == m.record.Databases && m.hasSourceOf(old)
	})
	if resumes && old.Slots != m.record.Slots {
		return false, errSlotsMove
	}
	m.record.ByNotices = old.ByNotices
	return resumes, err
}

// hasSourceOf reports whether the source is that of a record. After a failover it has another address.
func (m *mover) hasSourceOf(old record) bool {
	if m.from.clustered || old.From == m.record.From && old.Master == m.record.Master {
		return true
	}
	var p position
	_ = readJSON(filepath.Join(m.path(spoolPrefix+"0"), "position"), &p) // without it the history is unknown
	return p.ID != "" && (p.ID == m.from.first.History || p.ID == m.from.first.Former)
}

// follow runs the followers, and the goroutine that reports and serves Finish.
func (m *mover) follow(outer context.Context, resumes bool) error {
	ctx, stop := context.WithCancelCause(outer)
	defer stop(nil)
	m.hasCopy.Store(resumes)
	var unchecked, running atomic.Int32
	unchecked.Store(int32(len(m.from.shards)))
	running.Store(int32(len(m.from.shards)))
	begun := make(chan struct{})
	for i := range m.from.shards {
		spool, err := openSpool(m.memory(spoolPrefix+strconv.Itoa(i), resumes))
		if err != nil {
			return err
		}
		defer spool.close()
		arrive := sync.OnceFunc(func() {
			if unchecked.Add(-1) == 0 {
				m.begin(ctx, stop, begun)
			}
		})
		m.followers = append(m.followers, &follower{mover: m, shard: i, spool: spool, calls: make(chan func(*applier)),
			report: Status{Phase: PhaseSnapshot}, checked: func(ctx context.Context) error {
				arrive()
				select {
				case <-begun:
				case <-ctx.Done():
				}
				return context.Cause(ctx)
			}})
	}
	var all sync.WaitGroup
	for _, f := range m.followers {
		all.Go(func() {
			if err := f.run(ctx); err != errSourceGone || running.Add(-1) == 0 {
				stop(err)
			}
		})
	}
	m.supervise(ctx, stop)
	all.Wait()
	var late error
	for _, f := range m.followers {
		late = errors.Join(late, f.late)
	}
	switch err := context.Cause(ctx); {
	case m.switched.Load() && late != nil:
		return late
	case m.switched.Load() && err == errSourceGone:
		fmt.Fprintf(m.notes, "the move is complete; %s can be deleted\n", m.Dir)
		return nil
	case m.switched.Load() && outer.Err() != nil:
		fmt.Fprintf(m.notes, "the move has seen no write since the cut-over, and watches no longer; %s, then delete %s\n", m.Databases.lastStep("the source"), m.Dir)
		return nil
	case outer.Err() != nil:
		return errors.New("interrupted; the same command continues the move")
	default:
		return err
	}
}

// begin comes before the first write, once all snapshots are known to be good.
func (m *mover) begin(ctx context.Context, stop func(error), begun chan<- struct{}) {
	s := m.to.session(ctx)
	defer s.close()
	err := m.makeRoom(s)
	if err == nil {
		err = onDisk(writeJSON(m.path(recordFile), m.record, true))
	}
	if err != nil {
		stop(err)
		return
	}
	if resumes := m.hasCopy.Swap(true); !resumes { // otherwise supervise copies them, once the source is known to be the same
		m.access.update(s)
	}
	close(begun)
}
