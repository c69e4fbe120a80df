package coordinator

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/op"
)

// The end of an expired value is a write, by the strict command that meets it or in the background.
func TestEndOfAValueIsNoChange(t *testing.T) {
	for mode, end := range map[op.Mode]string{op.Strict: "changed Ak", op.Sloppy: "drop Ak"} {
		inStrictScene(t, func(s *txnScene) {
			s.observeExpiries()
			var changes, events []string
			s.a.node.Options.Ops["drop"] = &op.Op{Name: "drop", Write: true, Run: (*op.Call).RemoveExpired}
			s.a.node.Options.Ops["changed"] = &op.Op{Name: "changed", Run: func(c *op.Call) {
				changes, events = append(changes, fmt.Sprint(c.Object.Changed())), append(events, fmt.Sprint(c.Object.NewestDot()))
			}}
			run := func(program string) { s.expect(s.submit(s.a, op.Transaction, op.Levels{Mode: mode}, program), ",") }
			run("brief Ak 1")
			run("changed Ak")
			time.Sleep(2 * briefLife)
			run(end)
			run("changed Ak")
			if last := len(events) - 1; events[0] == events[last] || changes[0] != changes[last] {
				t.Errorf("%v: the events %v have the changes %v", mode, events, changes)
			}
		})
	}
}
