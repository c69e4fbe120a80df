package config

import (
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// ErrNoDirective is the error of Live.Translate for a name that CONFIG SET of Redis does not know.
var ErrNoDirective = errors.New("unknown directive")

// ErrNeedsRestart is the error of Live.Translate for a value that only a start can put in force.
var ErrNeedsRestart = errors.New("cannot be changed while the node runs; change it in the file and restart")

var errSaveRule = errors.New("a node writes its dump only for SAVE and BGSAVE; each write is on its disk without that")

// Translate returns the changes for Set that give a directive the effect which it has in a redis.conf. There are none
// if a file ignores it. It is an error if the running node cannot have that effect.
//
// Two limits apply as they are given, although a file weakens them: see readMaxmemory, and the scripts in deriveAll.
func (l *Live) Translate(name, value string) (changes [][2]string, err error) {
	present := l.Config()
	settings, err := present.settingsOf(Directive{name, []string{value}, "CONFIG SET"})
	if err != nil {
		return nil, err
	}
	next := present.clone()
	for _, s := range settings {
		if err := next.apply(s); err != nil {
			return nil, err
		}
		next.redis.minReplicas = s.Origin
		next.keepMajority()
		if f, _ := lookup(s.Key); f.Runtime {
			changes = append(changes, [2]string{s.Key, next.Text(s.Key)})
		} else if next.Text(s.Key) != present.Text(s.Key) {
			return nil, ErrNeedsRestart
		}
	}
	return changes, nil
}

// hasMinReplicas reports whether replication.w is a number from min-replicas-to-write or from an origin. The value 0
// of that directive takes it back.
func (c *Config) hasMinReplicas(origin string) bool {
	_, err := strconv.Atoi(string(c.Replication.W))
	return err == nil && slices.Contains([]string{origin, c.redis.minReplicas}, c.Origin("replication.w"))
}

// settingsOf translates a directive that stands alone.
func (c *Config) settingsOf(d Directive) ([]Setting, error) {
	t := &translator{last: map[string]Directive{d.Name: d}}
	if c.Server.TLSCert != "" {
		t.last["tls-port"] = Directive{} // any port but 0
	}
	switch d.Name {
	case "include", "user", "rename-command", "loadmodule", "sentinel":
		return nil, ErrNoDirective
	case "min-replicas-to-write", "min-slaves-to-write":
		if t.readMinReplicas(); len(t.File) == 0 && c.hasMinReplicas(d.Origin) {
			t.set(d, "replication.w", string(Default().Replication.W))
		}
	case "dbfilename":
		if d.Args[0] != filepath.Base(c.DumpPath()) {
			return nil, ErrNeedsRestart
		}
	case "save":
		if strings.TrimSpace(d.Args[0]) != "" {
			return nil, errSaveRule
		}
	case "tls-protocols":
		t.set(d, "server.tls_min_version", "1.2")
		t.readTLSProtocols()
	case "client-output-buffer-limit":
		t.readBufferLimits(d)
	default:
		if to := translations()[d.Name]; to.key != "" {
			value, err := to.value(d.Args[0])
			return []Setting{{to.key, value, d.Origin}}, err
		} else if !isDirective(d.Name) {
			return nil, ErrNoDirective
		} else if slices.Contains(combined, d.Name) {
			return nil, ErrNeedsRestart
		}
		t.translate(d)
		t.deriveAll()
	}
	for _, group := range t.derived {
		t.File = append(t.File, group.settings...)
	}
	switch {
	case len(t.mistakes) > 0:
		return nil, errors.New(t.mistakes[0].Problem)
	case len(t.warnings) > 0:
		return nil, errors.New(strings.Join(t.warnings, "; "))
	}
	return t.File, nil
}
