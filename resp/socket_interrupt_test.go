package resp

import (
	"io"
	"net"
	"testing"
	"time"
)

func (s *echoSession) HasInterrupted() bool { return s.echo.interrupts.Load() }

func TestInterruptedClientMaySendTheRest(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		e.interrupts.Store(true)
		c := dial()
		io.WriteString(c, "quit")
		if _, err := io.ReadAll(c); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write(make([]byte, largeReply)); err != nil {
			t.Errorf("sending the rest: %v", err)
		}
		c.Close()
		<-e.ended
	})
}

func TestInterruptedClientTimesOut(t *testing.T) {
	contractWithin(t, 50*time.Millisecond, func(t *testing.T, e *echo, dial func() net.Conn) {
		e.interrupts.Store(true)
		io.WriteString(dial(), "quit")
		select {
		case <-e.ended:
		case <-time.After(testLinger):
			t.Error("the connection stays open")
		}
	})
}
