package logging

import (
	"bytes"
	"fmt"
	"io"
	stdlog "log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rs/zerolog"
)

// Log is the log of a server process.
type Log struct {
	zerolog.Logger
	level *levelWriter
	queue *queue
	file  *file // nil if the log goes to standard error
}

// Options configures Open.
type Options struct {
	// File is the name of a file to append to. If it is empty, the log goes to Stderr.
	File string
	// Stderr is standard error. If it is the process's own, Open also protects the standard streams
	// (see the package comment).
	Stderr io.Writer
	Format string // console or json
	Level  string // the lowest level that is logged: debug, info, warn or error
	// HideKeys masks the keys of users.
	HideKeys bool
}

// Open opens the log of this process. The caller must call Close.
func Open(o Options) (*Log, error) {
	out := o.Stderr
	ofProcess := out == io.Writer(os.Stderr)
	if ofProcess {
		signal.Ignore(syscall.SIGPIPE)
		for _, stream := range []*os.File{os.Stdout, os.Stderr} {
			makeNonblocking(stream)
		}
		own, err := duplicate(os.Stderr)
		if err != nil {
			return nil, fmt.Errorf("open the log: %w", err)
		}
		out = own
	}
	l := &Log{}
	if o.File != "" {
		var err error
		if l.file, err = openFile(o.File); err != nil {
			return nil, err
		}
		out = l.file
	}
	colour := IsTerminal(out)
	l.queue = newQueue(out, func(lost uint64) []byte { return gapLine(o.Format, colour, lost) })
	l.level = &levelWriter{Writer: formatted(l.queue, o.Format, colour)}
	if o.HideKeys {
		l.level.Writer = hideKeys(l.level.Writer)
	}
	l.Logger = zerolog.New(l.level).Hook(zerolog.HookFunc(stamp))
	l.SetLevel(o.Level)
	if ofProcess {
		stdlog.SetFlags(0)
		stdlog.SetOutput(l.With().Str("from", "library").Logger())
	}
	return l, nil
}

// SetLevel changes the lowest level that is logged. It panics if the name is invalid; package
// config has checked it.
func (l *Log) SetLevel(name string) {
	level, err := zerolog.ParseLevel(name)
	if err != nil {
		panic("logging: " + err.Error())
	}
	l.level.min.Store(int32(level))
}

// Reopen opens the log file again by its name, for use after it was renamed. After an error, the
// old file remains in use. Without a log file, Reopen does nothing.
func (l *Log) Reopen() error {
	if l.file == nil {
		return nil
	}
	return l.file.reopen()
}

// Lost returns the number of lost lines.
func (l *Log) Lost() uint64 { return l.queue.lost.Load() }

// Close waits until all lines are written, at most for the given time. Lines logged later are lost.
// Standard error remains usable for the last messages of the process, with another timeout of the
// same length.
func (l *Log) Close(within time.Duration) {
	l.queue.close(within)
	_ = os.Stderr.SetWriteDeadline(time.Now().Add(within)) // fails on a stream without deadlines, which does not block
}

// gapLine returns the line that replaces lost lines.
func gapLine(format string, colour bool, lost uint64) []byte {
	var line bytes.Buffer
	log := zerolog.New(formatted(&line, format, colour)).Hook(zerolog.HookFunc(stamp))
	log.Warn().Uint64("lines", lost).Msg("log lines are missing here: they could not be written")
	return line.Bytes()
}
