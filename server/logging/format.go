package logging

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-isatty"
	"github.com/rs/zerolog"
)

// levelWriter drops events below a level. The level may change while other goroutines log.
type levelWriter struct {
	io.Writer
	min atomic.Int32
}

// WriteLevel implements zerolog.LevelWriter.
func (w *levelWriter) WriteLevel(level zerolog.Level, line []byte) (int, error) {
	if level != zerolog.NoLevel && int32(level) < w.min.Load() {
		return len(line), nil
	}
	_, _ = w.Write(line) // the queue never fails; zerolog would print an error to standard error
	return len(line), nil
}

// formatted returns a writer that converts JSON lines to the given log.format and writes them to
// out.
func formatted(out io.Writer, format string, colour bool) io.Writer {
	if format == "console" {
		return zerolog.ConsoleWriter{Out: out, TimeFormat: time.DateTime + ".000", NoColor: !colour, FormatPrepare: escapeMessage}
	}
	return jsonWriter{out}
}

// escapeMessage escapes the message of an event, which may quote a client. The console format
// escapes only the other fields.
func escapeMessage(event map[string]any) error {
	if message, ok := event[zerolog.MessageFieldName].(string); ok {
		event[zerolog.MessageFieldName] = escapeControls(message)
	}
	return nil
}

// jsonWriter escapes the control characters that JSON allows in strings.
type jsonWriter struct{ out io.Writer }

func (w jsonWriter) Write(line []byte) (int, error) {
	_, err := io.WriteString(w.out, escapeControls(strings.TrimSuffix(string(line), "\n"))+"\n")
	return len(line), err
}

// escapeControls writes control characters as JSON does, so that no terminal obeys them.
func escapeControls(text string) string {
	var out []byte
	for _, r := range text {
		if unicode.IsControl(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	return string(out)
}

// stamp adds the time in milliseconds. zerolog's own timestamp has whole seconds, unless a global
// variable changes it for the whole process.
func stamp(e *zerolog.Event, _ zerolog.Level, _ string) {
	e.Str(zerolog.TimestampFieldName, time.Now().Format("2006-01-02T15:04:05.000Z07:00"))
}

// IsTerminal reports whether an input or an output is a terminal.
func IsTerminal(stream any) bool {
	file, isFile := stream.(*os.File)
	return isFile && isatty.IsTerminal(file.Fd())
}
