package gossip

import (
	"bytes"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// logWriter converts memberlist's lines, "[LEVEL] memberlist: text", to log events. INFO becomes
// debug, because Events already reports members that come and go. Lines about refused nodes, which
// retry again and again, become debug too, except for one warning in warnInterval.
type logWriter struct {
	log zerolog.Logger
	now func() time.Time

	mu              sync.Mutex
	refusedWarnings warnLimiter // guarded by mu: limits the warnings about refused nodes
}

// Write logs one line. log.Logger always writes whole lines.
func (w *logWriter) Write(line []byte) (int, error) {
	level, text := zerolog.DebugLevel, bytes.TrimSpace(line)
	for tag, l := range map[string]zerolog.Level{"[WARN]": zerolog.WarnLevel, "[ERR]": zerolog.ErrorLevel, "[ERROR]": zerolog.ErrorLevel,
		"[INFO]": zerolog.DebugLevel, "[DEBUG]": zerolog.DebugLevel} {
		if rest, ok := bytes.CutPrefix(text, []byte(tag)); ok {
			level, text = l, bytes.TrimSpace(rest)
			break
		}
	}
	text = bytes.TrimPrefix(text, []byte("memberlist: "))
	if bytes.HasPrefix(text, []byte("Conflicting address for ")) {
		level = zerolog.DebugLevel // Events.Moved reports it, once
	}
	if bytes.Contains(text, []byte(net.ErrClosed.Error())) {
		level = zerolog.DebugLevel // this node has closed its socket, because it stops
	}
	if why, mend := refusedNodeLine(text); why != noObstacle {
		if level = zerolog.DebugLevel; w.warnDue(why) {
			level = zerolog.WarnLevel
			text = append(text, mend...)
		}
	}
	w.log.WithLevel(level).Str("from", "gossip").Msg(string(text))
	return len(line), nil
}

// refusedStream logs that a stream with another cluster.name was refused.
func (w *logWriter) refusedStream(label string, from net.Addr) {
	level := zerolog.DebugLevel
	if w.warnDue(otherCluster) {
		level = zerolog.WarnLevel
	}
	w.log.WithLevel(level).Str("from", "gossip").Stringer("addr", from).Str("its_cluster_name", label).
		Msg("a node of another cluster.name has this one in its cluster.join")
}

// barredStream logs that a stream of another machine was refused.
func (w *logWriter) barredStream(from net.Addr) {
	level := zerolog.DebugLevel
	if w.warnDue(barred) {
		level = zerolog.WarnLevel
	}
	w.log.WithLevel(level).Str("from", "gossip").Stringer("addr", from).
		Msg(`a node of another machine is not let in, because there is no cluster.secret; set the same on all nodes, or server.protected_mode = "no"`)
}

// deniedKey logs that a node did not get the key of the members.
func (w *logWriter) deniedKey(from net.Addr) {
	level := zerolog.DebugLevel
	if w.warnDue(otherPassword) {
		level = zerolog.WarnLevel
	}
	w.log.WithLevel(level).Str("from", "gossip").Stringer("addr", from).Msg("a node is not let in, because it has none of the passwords of this one")
}

// refusedNodeLine returns the obstacle that a line of memberlist is about, and an explanation for
// the operator.
func refusedNodeLine(line []byte) (why obstacle, mend string) {
	has := func(text string) bool { return bytes.Contains(line, []byte(text)) }
	switch {
	case has("unacceptable label"):
		return otherCluster, "; a node of another cluster.name has this one in its cluster.join"
	case has("installed keys could decrypt"), has("encryption is configured"), has("encryption is not configured"):
		return otherKey, "; a node of another cluster.secret, or of none, has this one in its cluster.join"
	case has("set node.name"):
		return otherName, ""
	}
	return noObstacle, ""
}

// warnDue reports whether a refused node may be logged as a warning now.
func (w *logWriter) warnDue(why obstacle) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.refusedWarnings == nil {
		w.refusedWarnings = warnLimiter{}
	}
	return w.refusedWarnings.due(why, w.now())
}

// oneLine returns the text of an error on one line. Memberlist lists several errors on separate
// lines under a heading.
func oneLine(err error) string {
	if err == nil {
		return ""
	}
	var parts []string
	for line := range strings.Lines(err.Error()) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasSuffix(line, "occurred:") {
			parts = append(parts, strings.TrimPrefix(line, "* "))
		}
	}
	return strings.Join(parts, "; ")
}
