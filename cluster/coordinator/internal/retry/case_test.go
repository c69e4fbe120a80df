package retry

import (
	"testing"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

func inBothModes(t *testing.T, test func(s *scene)) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		t.Run(mode.String(), func(t *testing.T) { inScene(t, mode, test) })
	}
}

func TestWriteThatHasRunGetsItsReply(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.links = s.run(c)
		s.links = append(s.links, s.run(s.send("of another client", nil))...)
		s.lose(c)
		s.expect(c, "first")
		s.expectSeconds()
	})
}

// An inquiry may name a marker, which no client knows.
func TestInquiriesMakeNoHotKeys(t *testing.T) {
	inBothModes(t, func(s *scene) {
		s.lose(s.send("a", nil))
		if uses := s.node.Metrics.KeyWrites.Load(); s.inquiries == 0 || uses != 0 {
			s.t.Errorf("%d inquiries have counted as %d uses of keys", s.inquiries, uses)
		}
	})
}

func TestWriteThatHasNotRunRunsOnce(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.links = s.run(s.send("of another client", nil))
		s.lose(c)
		s.expect(c, "second")
		s.expectSeconds("a")
	})
}

func TestOnlyTheDefaultModeHidesTheFirstAttempt(t *testing.T) {
	inBothModes(t, func(s *scene) {
		s.run(s.send("earlier", nil))
		c := s.send("a", nil)
		s.lose(c)
		rerun := s.seconds[0].Rerun
		if rerun.Hides() != (s.mode == op.Sloppy) || rerun.Hides() && rerun.After <= c.lost.Name.Time {
			s.t.Errorf("the second attempt of %v hides up to %v", c.lost.Name.Time, rerun.After)
		}
		if !rerun.Seen.Covers(s.object.Newest().Dot) {
			s.t.Error("the second attempt does not know what the inquiry has found")
		}
	})
}

func TestVersionWithoutALinkLeavesAWriteUnknown(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.run(c)
		s.lose(c)
		s.expect(c, op.ErrTimeout)
		if s.expectSeconds(); s.inquiries != maxDoubts {
			s.t.Errorf("%d inquiries", s.inquiries)
		}
	})
}

// Without terms, a client may have read a version that the quorum lacks.
func TestVersionOutsideTheQuorum(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.links, s.object = s.run(c), vclock.Object{}
		s.links = append(s.links, s.run(s.send("of another client", nil))...)
		s.lose(c)
		s.expect(c, map[op.Mode]any{op.Sloppy: op.ErrTimeout, op.Strict: "second"}[s.mode])
	})
}

func TestNoSecondAttemptWithoutAnInquiry(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.inquiryErr = op.ErrNoQuorum
		s.lose(c)
		s.expect(c, op.ErrTimeout)
		s.expectSeconds()
	})
}

func TestSecondAttemptWithoutEffectFollowsANewInquiry(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.secondErrs = []error{message.ErrLost, op.ErrNoQuorum}
		s.lose(c)
		s.expect(c, "second")
		if s.expectSeconds("a", "a", "a"); s.inquiries != 3 {
			s.t.Errorf("%d inquiries", s.inquiries)
		}
	})
}

// A refusal promises that nothing is written. In the default mode the first attempt may still come back.
func TestRefusedSecondAttempt(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		s.secondErrs = []error{op.ErrFull}
		s.lose(c)
		s.expect(c, map[op.Mode]error{op.Sloppy: op.ErrTimeout, op.Strict: op.ErrFull}[s.mode])
		s.expectSeconds("a")
	})
}

func TestRefusedFirstAttemptNeedsNoInquiry(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		c.lost.Refusal = op.ErrNoQuorum
		s.lose(c)
		if s.expect(c, "second"); s.inquiries > 0 || s.seconds[0].Rerun.Hides() {
			s.t.Errorf("%d inquiries, and then %+v", s.inquiries, s.seconds[0].Rerun)
		}
	})
}

func TestWriteOfAClientThatHasLeftDoesNotRunAgain(t *testing.T) {
	inBothModes(t, func(s *scene) {
		c := s.send("a", nil)
		c.hasLeft = true
		s.lose(c)
		s.expect(c, op.ErrTimeout)
		s.expectSeconds()
	})
}

func TestPipelineRunsAgainInItsOrder(t *testing.T) {
	inBothModes(t, func(s *scene) {
		a := s.send("a", nil)
		b := s.send("b", a)
		c := s.send("c", b)
		s.links = s.run(a)
		s.lose(c, a, b)
		s.expect(a, "first")
		s.expect(b, "second")
		s.expect(c, "second")
		if s.expectSeconds("b", "c"); s.inquiries != 1 {
			s.t.Errorf("%d inquiries", s.inquiries)
		}
	})
}

func TestWriteDoesNotRunAfterItsFollower(t *testing.T) {
	inBothModes(t, func(s *scene) {
		a := s.send("a", nil)
		b := s.send("b", a)
		s.links = s.run(b)
		s.lose(a, b)
		s.expect(a, op.ErrTimeout)
		s.expect(b, "first")
		s.expectSeconds()
	})
}
