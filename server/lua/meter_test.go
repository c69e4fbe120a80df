package lua

import (
	"testing"
	"testing/synctest"
	"time"
)

// slowHost takes a millisecond for each report of work.
func slowHost() *fakeHost {
	return &fakeHost{work: func(int) error {
		time.Sleep(time.Millisecond)
		return nil
	}}
}

func TestTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, began := NewEngine(Options{}), time.Now()
		e.SetLimits(Limits{Time: 50 * time.Millisecond, Memory: testMemory, Cache: testMemory})
		if _, err := eval(e, slowHost(), "while true do end", Input{}); err != ErrTime || time.Since(began) != 51*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestKillSparesShortScripts(t *testing.T) {
	for text, want := range map[string]error{"while true do end": ErrKilled, "for i = 1, 1e4 do end": nil} {
		synctest.Test(t, func(t *testing.T) {
			p, ended := newPair(), make(chan error)
			go func() {
				_, err := eval(p.b, slowHost(), text, Input{})
				ended <- err
			}()
			synctest.Wait()
			if killed, err := p.a.Kill(t.Context()), <-ended; err != want || killed != (want != nil) {
				t.Errorf("%s: %v; Kill returned %v", text, err, killed)
			}
		})
	}
}
