package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTickersOfDifferentAgesTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, every := range []time.Duration{grid, 2 * grid, time.Second} {
			time.Sleep(37 * time.Millisecond)
			ticker, began := time.NewTicker(every), time.Now()
			align(ticker, every)
			first, second := <-ticker.C, <-ticker.C
			if isLate := first.Sub(began) > every+grid; isLate || first.Sub(first.Truncate(grid)) != phase || second.Sub(first) != every {
				t.Errorf("every %v: ticks at %v and %v", every, first, second)
			}
			ticker.Stop()
		}
	})
}
