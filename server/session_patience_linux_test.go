package server

import (
	"sync"
	"testing"
	"time"
)

// The input and the close of a client wait in the kernel, while a long command keeps the event loop.
func TestLateLoopDropsOnlyClientsThatHaveWaited(t *testing.T) {
	f, began, goOn := newFake(), make(chan struct{}), make(chan struct{})
	f.fails = sync.OnceValue(func() error { close(began); <-goOn; return nil })
	s := serve(t, f, Options{Loops: 1})
	slow, hasty, patient := dial(t, s), dial(t, s), dial(t, s)
	for _, c := range []*client{slow, hasty, patient} {
		c.ask(cmd("PING"), "+PONG\r\n")
	}
	slow.send(cmd("SET", "slow", "v"))
	<-began
	hasty.send(cmd("SET", "hasty", "v"))
	hasty.Close()
	patient.send(cmd("SET", "patient", "v"))
	time.Sleep(2 * patienceStep)
	patient.Close()
	close(goOn)
	slow.expect("+OK\r\n")
	await(t, "the end of two sessions", func() bool { n, _ := s.Count(); return n == 1 })
	slow.ask(cmd("EXISTS", "hasty")+cmd("EXISTS", "patient"), ":1\r\n:0\r\n")
}
