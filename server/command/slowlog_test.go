package command

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitingCommandsDoNotPushOutTheirCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l SlowLog
		l.SetLimit(10 * time.Millisecond)
		add := func(key string, count int, ran time.Duration) {
			for range count {
				l.Add(&Command{Name: "get", FirstKey: 1}, new(Session), [][]byte{[]byte("get"), []byte(key)}, 0, time.Minute, ran)
			}
		}
		expect := func(want string, length int) {
			t.Helper()
			var keys []string
			for _, e := range l.Last() {
				keys = append(keys, e.Key)
			}
			if n, got := len(keys), fmt.Sprint(slices.Compact(keys)); got != want || n != length {
				t.Errorf("%d entries for %s, want %d for %s", n, got, length, want)
			}
		}
		add("cause", 1, time.Second)
		expect("[cause]", 1)
		add("shorter", 2*maxLongest, 20*time.Millisecond)
		add("waits", maxSlowEntries, 0)
		expect("[cause shorter waits]", maxLongest+maxSlowEntries)

		time.Sleep(2 * longestFor)
		add("later", 1, 20*time.Millisecond)
		add("waits", maxSlowEntries, 0)
		expect("[later waits]", 1+maxSlowEntries)
	})
}
