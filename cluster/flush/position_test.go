package flush

import "testing"

func TestPositionsOfEachPolicy(t *testing.T) {
	const written, untouched = 7, 8
	log := &scene{appended: 5, durable: 2, lastWrites: map[uint64]uint64{written: 3}}
	type positions struct{ now, all, given, none, written, untouched, passed Position }
	for policy, c := range map[string]struct {
		f    *Flusher
		want positions
	}{
		"always":   {New(log, true), positions{behind(5), behind(5), behind(4), None, behind(3), None, behind(2)}},
		"everysec": {New(log, false), positions{behind(5), None, behind(4), None, None, None, behind(2)}},
		"never":    {nil, positions{None, None, behind(4), None, None, None, None}},
	} {
		f := c.f
		got := positions{f.Now(), f.Resolve(All), f.Resolve(behind(4)), f.Resolve(None), f.Of(written), f.Of(untouched), f.Passed()}
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", policy, got, c.want)
		}
	}
}

func TestNilFlusherHoldsNothing(t *testing.T) {
	var f *Flusher
	f.HoldMessages()
	f.EndTurn()
	if err := f.Wait(f.Resolve(All)); err != nil || f.Floor() != None || f.Delay(lazyFor) != 0 {
		t.Errorf("Wait %v, Floor %d, Delay %v", err, f.Floor(), f.Delay(lazyFor))
	}
}

func TestLater(t *testing.T) {
	for _, c := range []struct{ p, q, want Position }{{None, None, None}, {None, 5, 5}, {4, 5, 5}, {None, All, All}, {5, All, All}} {
		if c.p.Later(c.q) != c.want || c.q.Later(c.p) != c.want {
			t.Errorf("%d and %d: %d and %d, want %d", c.p, c.q, c.p.Later(c.q), c.q.Later(c.p), c.want)
		}
	}
}

func TestFloorMovesOnlyWithHoldMessages(t *testing.T) {
	inScene(t, func(s *scene) {
		floor := None
		for range 2 {
			at := s.write(0)
			if s.Floor() != floor {
				s.t.Errorf("the floor after a write is %d, want %d", s.Floor(), floor)
			}
			s.HoldMessages()
			if floor = s.Floor(); floor != at {
				s.t.Errorf("the floor after HoldMessages is %d, want %d", floor, at)
			}
		}
	})
}
