package linear

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

func TestOnlyCPUTimeEndsASearch(t *testing.T) {
	const limit = 200 * time.Millisecond
	// No order has the last operation, and the search tries all orders of the concurrent ones before it.
	search := func(concurrent int, init func()) porcupine.CheckResult {
		history := []porcupine.Operation{{Input: false, Call: 2, Return: 3}}
		for range concurrent {
			history = append(history, porcupine.Operation{Input: true, Call: 0, Return: 1})
		}
		return Search(porcupine.Model{
			Init: func() any { init(); return 0 },
			Step: func(state, in, _ any) (bool, any) { return in.(bool), state },
		}, history, limit)
	}
	if got := search(9, func() { time.Sleep(2 * limit) }); got != porcupine.Illegal {
		t.Errorf("a short search that has to wait is %v", got)
	}
	if got := search(60, func() {}); got != porcupine.Unknown {
		t.Errorf("an endless search is %v", got)
	}
}
