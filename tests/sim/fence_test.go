package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

// keepWriting sends a pipeline again whenever its last reply arrives.
func (l *listener) keepWriting(commands ...string) {
	l.waiting = append(l.waiting, make([]func(redcon.RESP), len(commands)-1)...)
	l.waiting = append(l.waiting, func(redcon.RESP) { l.keepWriting(commands...) })
	l.later(func() { l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n")) })
}

// A writer and an operator use a node whose messages may reach the leader late. Once the operator has its reply, the
// counter stands still.
func TestDataStandsStillBehindAFence(t *testing.T) {
	for _, fence := range [][]string{
		{"client pause 1000 write -> OK"},
		{"multi -> OK", "client pause 1000 write -> QUEUED", "exec -> OK"},
		{"client kill id # -> 1"},
	} {
		inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
			s.net.Steady(0)
			for m := range s.machines {
				s.net.Slow(m, manyKeysRoundTrip/4)
			}
			for i := range 9 {
				writer, reader := s.listen(i%3), s.listen((i+2)%3)
				s.net.SlowLink(i%3, (i+1)%3, 4*manyKeysRoundTrip)
				id := writer.do("client id").Int()
				writer.keepWriting("incr orders", "incr other")
				s.runFor(time.Duration(10+i) * manyKeysRoundTrip)
				s.l = s.listen(i % 3)
				s.expect(fillIn(fence, int(id))...)
				first := reader.do("get orders").String()
				s.runFor(200 * time.Millisecond)
				if second := reader.do("get orders").String(); first != second {
					s.t.Errorf("after %q the counter has gone from %s to %s", fence, first, second)
				}
				s.net.SlowLink(i%3, (i+1)%3, 0)
				s.l.do("client unpause")
				s.l.do(fmt.Sprint("client kill id ", id))
			}
		})
	}
}
