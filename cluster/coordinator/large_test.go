package coordinator

import (
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
)

func TestWritesOfManyElementsGetMoreTime(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "push A1 1; push A2 1"), "1,1,")
		program := s.run(s.a, "push A1 15000; sleep 1ms")
		command := s.plain(s.a, "push A2 1"+strings.Repeat(" x", 15000))
		_, timeout := s.a.node.LevelsAndTimeout(op.Levels{}, true)
		time.Sleep(timeout + 400*time.Millisecond)
		s.expect(program, "15001,")
		s.expect(command, "2")
	})
}
