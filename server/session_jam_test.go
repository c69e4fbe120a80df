package server

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// jamScene is a client whose socket is full of replies, and which has further GETs to send.
type jamScene struct {
	*pipe
	log bytes.Buffer
}

const jamLimit = 1 << 20 // of input

func inJam(t *testing.T, act func(*jamScene)) {
	synctest.Test(t, func(t *testing.T) {
		j := &jamScene{}
		_, j.pipe = open(t, newFake(), Options{OutputPause: 1000, MaxBuffered: 2 * jamLimit, Logger: zerolog.New(&j.log)})
		j.pending = 1 << 19
		act(j)
		j.session.Closed(nil)
		time.Sleep(housekeepingInterval)
	})
}

// sendFor sends whenever the session reads, and returns the number of bytes.
func (j *jamScene) sendFor(d time.Duration) (sent int) {
	gets := strings.Repeat(cmd("GET", "a"), 1000)
	for began := time.Now(); time.Since(began) < d; time.Sleep(10 * time.Millisecond) {
		if j.turn(); !j.paused && !j.closing {
			j.session.Receive([]byte(gets))
			sent += len(gets)
		}
	}
	return sent
}

func TestPipelineBeyondTheMemoryEndsWithAnError(t *testing.T) {
	inJam(t, func(j *jamScene) {
		if sent := j.sendFor(maxFullTime - time.Second); sent < jamLimit || sent > jamLimit+readSize || j.closing {
			t.Errorf("the session has read %d bytes, want %d; closing: %v", sent, jamLimit, j.closing)
		}
		j.sendFor(2 * time.Second)
		if !j.closing || j.paused || string(j.sent) != textPipelineTooLarge {
			t.Errorf("closing: %v, paused: %v, replies: %.200q", j.closing, j.paused, j.sent)
		}
		if !strings.Contains(j.log.String(), "server.memory_budget") {
			t.Errorf("the log has %q", &j.log)
		}
	})
}

func TestLoaderThatReadsSlowlyStaysConnected(t *testing.T) {
	for every, most := range map[time.Duration]int{
		housekeepingInterval / 5: 2 * maxStalledInput, time.Second: jamLimit + readSize, maxFullTime - time.Second: jamLimit + readSize,
	} {
		inJam(t, func(j *jamScene) {
			sent := 0
			for began := time.Now(); time.Since(began) < 2*inputPatience; j.pending-- {
				sent += j.sendFor(every)
			}
			if j.closing || j.aborted || sent > most {
				t.Errorf("a read every %v: %d bytes of input wait, want at most %d; the log has %q", every, sent, most, &j.log)
			}
		})
	}
}

func TestClientThatSendsAllBeforeItReads(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		c := dial(t, serve(t, newFake(), o))
		value := strings.Repeat("v", 50_000)
		const n = 400 // more than the buffers of both directions hold
		if _, err := io.WriteString(c, strings.Repeat(cmd("SET", "a", value)+cmd("GET", "a"), n)); err != nil {
			t.Fatal(err)
		}
		for range n {
			c.expect("+OK\r\n$50000\r\n" + value + "\r\n")
		}
	})
}
