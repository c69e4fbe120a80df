package server

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
	"kvstore/server/rdb"
)

type noSettings struct{ command.Config }

func (noSettings) Get(string) [][2]string { return nil }

// A payload of RESTORE may be small, and still have too many elements for the usual timeout.
func TestRestoreGetsTimeForItsElements(t *testing.T) {
	f, timeouts := newFake(), make(chan time.Duration, 1)
	f.hold = func(r *op.Request) bool {
		timeouts <- r.Levels.Timeout
		r.Op = &op.Op{Run: func(c *op.Call) { c.Out = append(c.Out, "+OK\r\n"...) }} // the fake has no collections
		return false
	}
	c := dial(t, serve(t, f, Options{Env: &command.Env{Config: noSettings{}}}))
	for elements, least := range map[int]time.Duration{10: 0, 40_000: 2 * time.Second} {
		payload := rdb.AppendLength([]byte{byte(rdb.Set)}, elements)
		for i := range elements {
			payload = rdb.AppendString(payload, fmt.Append(nil, i))
		}
		c.ask(cmd("RESTORE", "k", "0", string(rdb.Seal(payload))), "+OK\r\n")
		if got := <-timeouts; got < least || least == 0 && got != 0 {
			t.Errorf("%d elements get %v", elements, got)
		}
	}
}
