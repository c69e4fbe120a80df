package hold

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		one, two, three, start := Database(1), Database(2), Database(3), s.Mark()
		expect := func(when string, since Mark, held, wasHeld Databases) {
			t.Helper()
			for _, db := range []Databases{one, two, three} {
				if is, was := s.Over(db) != nil, s.HasHeldSince(since, db); is != (held&db != 0) || was != (wasHeld&db != 0) {
					t.Errorf("%s: database %b is held: %v, and has been: %v", when, db, is, was)
				}
			}
		}
		lapsed := make(chan struct{}, 3)
		begin := func(id ID, dbs Databases) { s.Begin(id, dbs, time.Second, func() { lapsed <- struct{}{} }) }
		expect("at first", start, 0, 0)
		begin(ID{1, 1}, one)
		begin(ID{2, 1}, one|two)
		over := s.Over(one)
		expect("with two holds", start, one|two, one|two)
		if !s.EndAllOf(2) || s.EndAllOf(2) {
			t.Error("the holds of a node do not end once")
		}
		expect("after the end of one", start, one, one|two)
		later := s.Mark()
		expect("since then", later, one, one)
		<-over
		if time.Sleep(time.Minute); len(lapsed) != 1 || s.End(ID{1, 1}) {
			t.Errorf("%d holds have lapsed", len(lapsed))
		}
		expect("after the lease", later, 0, one)
		expect("from now on", s.Mark(), 0, 0)
	})
}
