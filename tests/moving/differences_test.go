package moving

import (
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestMoveTrustsOnlyWritesThatAgree(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{
		"a write with another result": func(s *scene) {
			s.source.do("ZADD", "z", 0, "a", 0, "b")
			s.follow()
			s.target.do("ZADD", "z", 0, "c") // stands for a difference that the next write causes
			s.source.do("ZREMRANGEBYLEX", "z", "[a", "[a")
			s.finish().expect(s, 0, "safe to switch")
			expectEqual(s, s.target, s.source.conn)
		},
	}, scenes{
		"values that change": func(s *scene) {
			lose := func(name string) bool {
				_, far := s.source.Do("HSETEX", name, "PXAT", "99999999999999999", "FIELDS", "1", "f", "v") // only Valkey
				if far == nil {
					return true
				}
				_, producer := s.source.Do("XADD", name, "IDMP", "p", "1", "*", "f", "v") // only Redis 8
				return producer == nil
			}
			if !lose("early") || !lose("gone") {
				return
			}
			s.source.do("CONFIG", "RESETSTAT")
			s.follow()
			s.move.await(s, "cannot keep these values exactly", 1)
			s.source.do("DEL", "gone")
			s.source.do("RENAME", "early", "late")
			s.finish().expect(s, 0, "(1):\n    \"late\"\n", "safe to switch")
			kvstore(s, s.dir, "import", s.source.save(), "--check").expect(s, 0, "(1):\n    \"late\"\n")
		},
	})
}

func TestMoveWarnsOfAnotherAppearance(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source := startRedis(t, firstServer(), "")
	for appear, want := range map[string]bool{"cluster": true, "single": false} {
		check := kvstore(t, t.TempDir(), "move", "--check", "--from", source.address, "--to", process.Single(t, "server.appear="+appear).Client)
		if check.expect(t, 0); strings.Contains(check.output(), "server.listen_single") != want {
			t.Errorf("%s: %s", appear, check.output())
		}
	}
}

func TestMoveWarnsOfTransactionsOnASloppyTarget(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source := startRedis(t, firstServer(), "")
	sloppy, strict := process.Single(t, process.Dynamo), process.Single(t)
	expect := func(target *process.Node, warns bool) {
		t.Helper()
		check := kvstore(t, t.TempDir(), "move", "--check", "--from", source.address, "--to", target.Client)
		if check.expect(t, 0); strings.Contains(check.output(), "kvstore cluster profile redis") != warns {
			t.Errorf("a warning is due: %v; got %s", warns, check.output())
		}
	}
	expect(sloppy, false)
	process.Dial(t, source.address).Do("EVAL", "return 1", "0")
	expect(sloppy, true)
	expect(strict, false)
}
