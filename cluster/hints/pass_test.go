package hints

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// bubble runs a test with simulated time.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// Any number of undeliverable records in a row delays those behind them by a few passes only.
func TestUndeliverableHints(t *testing.T) {
	broken := errors.New("broken")
	for _, c := range []struct {
		name      string
		bad, good int
		size      int // of each object
		refuse    bool
	}{
		{"refused", 20 * maxItems, 5 * maxItems, 10, true},
		{"never answered", 20 * maxItems, 5 * maxItems, 10, false},
		{"large, a batch each", 20, 20, maxBatch, false},
	} {
		bubble(t, c.name, func(t *testing.T) {
			h := newHost(t, c.bad+c.good)
			page, _, err := h.s.Page(7, nil, c.bad+c.good)
			if err != nil {
				t.Fatal(err)
			}
			undeliverable := make(map[string]bool)
			for i := range page {
				h.objects[string(page[i].Key.Name)] = fmt.Sprintf("%0*d", c.size, i)
				undeliverable[string(page[i].Key.Name)] = i < c.bad
			}
			if c.refuse {
				h.refuse = func(name string) bool { return undeliverable[name] }
			} else {
				h.answer = func(_ ring.NodeID, items []Item) error {
					if undeliverable[string(items[0].Key.Name)] {
						return broken
					}
					return nil
				}
			}
			r := NewReplayer(h.s, h, 7)
			for range 100 {
				if _, _ = r.Pass(t.Context()); len(h.got) >= c.good {
					break
				}
				time.Sleep(time.Second)
			}
			if st := stat(h.s, 7); len(h.got) != c.good || st.Count != int64(c.bad) {
				t.Errorf("%d arrived of %d, %+v", len(h.got), c.good, st)
			}
		})
	}
}

// After a pass the age of the oldest remaining hint is known. Otherwise no hint could expire.
func TestOldestAfterPass(t *testing.T) {
	behind := "behind"
	for keyOf(behind).Token >= keyOf("key0").Token {
		behind += "!"
	}
	for _, c := range []struct {
		name   string
		age    time.Duration // of the remaining hint
		during func(t *testing.T, h *host)
	}{
		{"written while it was replayed", time.Hour, func(_ *testing.T, h *host) { h.objects["key0"] = "newer" }},
		{"missed behind the pass", 0, func(t *testing.T, h *host) { h.m.add(t, h.s, 7, behind, 10) }},
	} {
		bubble(t, c.name, func(t *testing.T) {
			h := newHost(t, 1)
			time.Sleep(time.Hour)
			h.answer = func(ring.NodeID, []Item) error {
				c.during(t, h)
				return nil
			}
			if _, err := NewReplayer(h.s, h, 7).Pass(t.Context()); err != nil {
				t.Fatal(err)
			}
			if st := stat(h.s, 7); st.Count != 1 || time.Since(st.Oldest) != c.age {
				t.Errorf("%+v, want one that has been kept for %v", st, c.age)
			}
		})
	}
}

// A hint for several nodes ends when all of them have the object.
func TestReplayToSeveralNodes(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		h := newHost(t, 100)
		h.holders = func(*Hint) ([]ring.NodeID, bool, bool) { return []ring.NodeID{8, 9}, true, true }
		broken := errors.New("broken")
		h.answer = func(to ring.NodeID, _ []Item) error {
			if to == 9 {
				return broken
			}
			return nil
		}
		r := NewReplayer(h.s, h, 7)
		if ended, err := r.Pass(t.Context()); ended != 0 || !errors.Is(err, broken) {
			t.Errorf("one of two has it: %d ended, %v", ended, err)
		}
		refused := map[string]bool{"key3": true} // by the first node
		h.answer, h.refuse = nil, func(name string) bool {
			defer delete(refused, name)
			return refused[name]
		}
		if ended, err := r.Pass(t.Context()); ended != 99 || !errors.Is(err, ErrRefused) {
			t.Errorf("of one key one of two has it: %d ended, %v", ended, err)
		}
		if ended, err := r.Pass(t.Context()); ended != 1 || err != nil || stat(h.s, 7).Count != 0 {
			t.Errorf("both have it: %d ended, %v", ended, err)
		}
	})
}

// A hint with a damaged value still names its target and key, so it is counted and replayed.
func TestReplayDamagedHint(t *testing.T) {
	for _, value := range []string{"", "x", "\x00\x00\x00\x00\x00\x00\x00\x01\xff", "\x00\x00\x00\x00\x00\x00\x00\x01\x05more"} {
		h := newHost(t, 3)
		name := string(AppendKey(nil, 7, keyOf("key1")))
		h.m.records[name] = value
		if err := New(h.m, Options{}).Count([]byte(name), []byte(value)); err != nil {
			t.Errorf("%q cannot be counted: %v", value, err)
		}
		if ended, err := NewReplayer(h.s, h, 7).Pass(t.Context()); ended != 3 || err != nil {
			t.Errorf("%q: %d of 3 ended, %v", value, ended, err)
		}
	}
}
