package lua

import "testing"

// Valkey's name for the library must not hide a call from the analysis.
func TestCallsUnderBothNames(t *testing.T) {
	for text, want := range map[string]int{ // the number of calls, or -1 unless the script is plain
		"redis.call('get', KEYS[1]) server.pcall('get', KEYS[2])": 2,
		"return server.status_reply('OK')":                        0,
		"server.call('get', 'undeclared')":                        -1,
		"local s = server s.call('get', 'undeclared')":            -1,
		"server['call']('get', 'undeclared')":                     -1,
	} {
		if calls, plain := findCalls(text); plain != (want >= 0) || plain && len(calls) != want {
			t.Errorf("%s: %d calls, plain: %v", text, len(calls), plain)
		}
	}
}
