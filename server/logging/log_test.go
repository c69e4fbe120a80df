package logging

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode"
	"unicode/utf8"
)

func TestFormats(t *testing.T) {
	for format, pattern := range map[string]string{
		"json":    `^\{"level":"warn","n":1,"time":"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}[^"]+","message":"shown"\}\n$`,
		"console": `^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} WRN shown n=1\n$`,
	} {
		var out output
		log := open(t, &out, format)
		log.SetLevel("warn")
		log.Info().Msg("below the level")
		log.Warn().Int("n", 1).Msg("shown")
		log.SetLevel("error")
		log.Warn().Msg("below the new level")
		log.Close(time.Minute)
		if !regexp.MustCompile(pattern).MatchString(out.text()) {
			t.Errorf("%s: got %s, want %s", format, out.text(), pattern)
		}
	}
}

func TestControlCharactersAreEscaped(t *testing.T) {
	const text = "a\x1b[2J\x7f\u009b\x9b\nb"
	for _, format := range []string{"json", "console"} {
		var out output
		log := open(t, &out, format)
		log.Warn().Str("text", text).Bytes("key", []byte(text)).Err(errors.New(text)).Msg(text)
		log.Close(time.Minute)
		if line := strings.TrimSuffix(out.text(), "\n"); strings.Count(line, "[2J") != 4 || strings.ContainsFunc(line, unicode.IsControl) || !utf8.ValidString(line) {
			t.Errorf("%s: %q", format, line)
		}
	}
}

// output records lines. Write returns err if it is set, and blocks until read is closed.
type output struct {
	read    chan struct{} // nil: Write does not block
	mu      sync.Mutex
	err     error
	written strings.Builder
}

func (o *output) Write(line []byte) (int, error) {
	if o.read != nil {
		<-o.read
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return 0, o.err
	}
	return o.written.Write(line)
}

func (o *output) text() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.written.String()
}

func (o *output) fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.err = err
}

func open(t *testing.T, out *output, format string) *Log {
	t.Helper()
	log, err := Open(Options{Stderr: out, Format: format, Level: "info"})
	if err != nil {
		t.Fatal(err)
	}
	return log
}

// TestOutputThatBlocks checks that lines are counted as lost while the queue is full, and that a
// line in their place reports it.
func TestOutputThatBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := output{read: make(chan struct{})}
		log := open(t, &out, "json")
		const lines = 300
		text := strings.Repeat("x", maxQueued/100)
		for i := range lines {
			log.Info().Int("n", i).Msg(text)
			synctest.Wait() // the first line must leave the queue before that is full
		}
		lost := int(log.Lost())
		if lost < lines/2 || lost == lines {
			t.Fatalf("%d of %d lines are lost", lost, lines)
		}
		close(out.read)
		synctest.Wait() // the loss is reported although nothing else is logged
		log.Info().Msg("after")
		log.Close(time.Minute)
		got := strings.Split(strings.TrimSpace(out.text()), "\n")
		if want := lines - lost + 2; len(got) != want {
			t.Fatalf("%d lines were written, want %d", len(got), want)
		}
		for i, line := range got[:lines-lost] {
			if !strings.Contains(line, fmt.Sprintf(`"n":%d,`, i)) {
				t.Fatalf("line %d is %.100s", i, line)
			}
		}
		if gap := got[lines-lost]; !strings.Contains(gap, fmt.Sprintf(`"lines":%d,`, lost)) || !strings.Contains(got[len(got)-1], "after") {
			t.Errorf("lost %d lines, and the log says %s", lost, gap)
		}
	})
}

// TestOutputThatFails checks that lines are counted as lost while the output fails, and that the
// log reports it once the output works again.
func TestOutputThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out output
		log := open(t, &out, "json")
		out.fail(errors.New("broken pipe"))
		for range 3 {
			log.Info().Msg("lost")
		}
		time.Sleep(10 * retryEvery)
		if log.Lost() != 3 || out.text() != "" {
			t.Fatalf("%d lines are lost, and %q was written", log.Lost(), out.text())
		}
		out.fail(nil)
		time.Sleep(2 * retryEvery)
		if !strings.Contains(out.text(), `"lines":3,`) || strings.Count(out.text(), "\n") != 1 {
			t.Errorf("the log says %s", out.text())
		}
		log.Close(time.Minute)
	})
}

// TestCloseIsBounded checks that Close does not wait forever for a reader.
func TestCloseIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := output{read: make(chan struct{})}
		log := open(t, &out, "json")
		log.Info().Msg("x")
		began := time.Now()
		log.Close(time.Second)
		if took := time.Since(began); took != time.Second {
			t.Errorf("closed after %v", took)
		}
		close(out.read)
	})
}

func TestNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if IsTerminal(null) {
		t.Errorf("%s counts as a terminal", os.DevNull)
	}
}
