package server

import (
	"bytes"
	"errors"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// series is scripts of one pipeline with the same first key. A script that may use any key runs alone on its
// connection, so each would wait until other nodes have acknowledged the one before. A series waits once; see
// command.Series. It gathers until another command or the end of the input comes, and then runs alone.
type series struct {
	session *session
	request op.Request
	header  []byte
	key     []byte
	calls   command.Series
	scripts []*transaction // that have no reply yet
	singly  bool
}

// The bounds keep a series short enough to share its run with the scripts of other clients.
const (
	maxSeries      = 32
	maxSeriesBytes = 48 << 10
)

// beginsSeries reports whether an exclusive transaction waits for the commands behind it.
func (s *session) beginsSeries(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	hasRoom := s.parser.hasMore && s.parser.size <= maxSeriesBytes/2
	isPlain := levels == s.client.Levels && !s.pushes.inbox.Active() && s.server.monitors.list.Load() == nil
	if !hasRoom || !isPlain || cmd.SeriesKey(args) == nil {
		return false
	}
	return s.server.hub.HasPeers() && s.server.env.Cluster.AllSpeak(command.SeriesProtocol)
}

// takes reports whether the current command can join. cmd may be nil.
func (g *series) takes(cmd *command.Command, args [][]byte) bool {
	if cmd == nil || len(g.scripts) == maxSeries || g.calls.Size()+g.session.parser.size > maxSeriesBytes {
		return false
	}
	key := cmd.SeriesKey(args)
	return key != nil && bytes.Equal(key, g.key)
}

// joinSeries adds a script to the series that gathers, or begins one.
func (s *session) joinSeries(t *transaction, args [][]byte) {
	if s.series == nil {
		s.series = &series{session: s, header: command.AppendHeader(nil, &s.client), key: bytes.Clone(t.key)}
	}
	g := s.series
	s.countStarted(t.cmd)
	t.key, t.exclusive, t.began, s.client.Asking = g.key, false, time.Now(), false
	t.park(len(args), s.skipsReply())
	g.calls.Add(args)
	g.scripts = append(g.scripts, t)
}

// startSeries starts the series that has gathered.
func (s *session) startSeries() {
	g := s.series
	s.series, g.singly = nil, len(g.scripts) == 1
	s.flow.beginExclusive()
	g.submit()
}

// submit runs the next script, or all.
func (g *series) submit() {
	s, r := g.session, &g.request
	if r.Args = g.calls.Program(g.header); g.singly {
		r.Args = g.calls.Take(g.header)
	}
	r.Op, r.Owner, r.DB, r.Key, r.Levels, r.Err = op.Transaction, g, s.client.DB, g.key, s.client.Levels, nil
	r.Lasting, r.Client, r.Sender = true, s.client.ID, &s.presence
	s.server.cluster.Submit(r)
}

// outputs returns an output for each script that the request has decided. After an error they are empty.
func (g *series) outputs() [][]byte {
	switch r := &g.request; {
	case g.singly:
		return [][]byte{r.Out}
	case r.Err == nil:
		return command.SplitSeries(r.Out)
	case errors.Is(r.Err, op.ErrTxnTooLarge), errors.Is(r.Err, op.ErrTooLarge), errors.Is(r.Err, op.ErrFull):
		return nil // nothing was stored, and some of the scripts may fit
	}
	return make([][]byte, len(g.scripts))
}

// Complete implements op.Completer.
func (g *series) Complete(*op.Request) { g.session.post(g) }

// Run takes the outcome on the session's loop.
func (g *series) Run() {
	s, outputs := g.session, g.outputs()
	for _, out := range outputs[:min(len(outputs), len(g.scripts))] {
		t := g.scripts[0]
		if g.scripts = g.scripts[1:]; len(g.scripts) == 0 {
			s.flow.endExclusive()
		}
		t.request.Out, t.request.Err = append(t.request.Out[:0], out...), g.request.Err
		t.splitOutput()
		t.Run()
	}
	if g.singly = true; len(g.scripts) > 0 && !s.flow.isClosed() {
		g.submit()
	}
}
