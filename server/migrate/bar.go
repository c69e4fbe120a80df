package migrate

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// Output is where a command reports.
type Output struct {
	Text     io.Writer // for results
	Progress io.Writer
	Terminal bool // Progress can redraw its line
}

// bar shows the progress of a step. Any goroutine may use it. A nil bar shows nothing.
type bar struct {
	out         Output
	what        string
	total       int64 // 0 if it is unknown
	ofKeys      bool  // otherwise done counts bytes while total is unknown
	mu          sync.Mutex
	done        int64
	began, next time.Time
}

func (o Output) bar(what string, total int64) *bar {
	b := &bar{out: o, what: what, total: total, began: time.Now()}
	b.next = b.began.Add(b.interval())
	return b
}

func (b *bar) interval() time.Duration {
	if b.out.Terminal {
		return 100 * time.Millisecond
	}
	return 5 * time.Second
}

func (b *bar) set(done int64) { b.update(func() { b.done = done }) }
func (b *bar) add(more int)   { b.update(func() { b.done += int64(more) }) }

// Write counts bytes.
func (b *bar) Write(p []byte) (int, error) {
	b.add(len(p))
	return len(p), nil
}

func (b *bar) update(change func()) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if change(); time.Now().After(b.next) {
		b.next = time.Now().Add(b.interval())
		b.draw(false)
	}
}

// end draws the last state. A step without an error is complete.
func (b *bar) end(err error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.done = max(b.done, b.total)
	}
	b.draw(true)
	return err
}

func (b *bar) draw(last bool) {
	const width = 30
	line := fmt.Sprintf("%-9s %.1f MiB", b.what, float64(b.done)/(1<<20))
	if b.total > 0 {
		share := min(float64(b.done)/float64(b.total), 1)
		line = fmt.Sprintf("%-9s [%-*s] %3.0f%%", b.what, width, strings.Repeat("#", int(share*width)), 100*share)
	} else if b.ofKeys {
		line = fmt.Sprintf("%-9s %s", b.what, counted(b.done, "key"))
	}
	line += fmt.Sprintf(" %.1f s", time.Since(b.began).Seconds())
	if b.out.Terminal {
		line = "\r" + line
	}
	if last || !b.out.Terminal {
		line += "\n"
	}
	fmt.Fprint(b.out.Progress, line)
}
