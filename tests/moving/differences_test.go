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
			const listed, remedy = "    \"late\"\n", "--accept 'values'"
			s.start("--check", "--dir", "other").expect(s, 1, listed, remedy)
			s.finish().expect(s, 1, listed, remedy)
			s.finish("--accept=values").expect(s, 0, "(1):\n"+listed, "safe to switch")
			file := s.source.save()
			kvstore(s, s.dir, "import", file, "--check").expect(s, 1, listed, remedy)
			kvstore(s, s.dir, "import", file, "--check", "--accept=values").expect(s, 0, listed)
		},
	})
}

func TestMoveWarnsOfAnotherAppearance(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source := startRedis(t, firstServer(), "")
	check := func(appear string) *child {
		return kvstore(t, t.TempDir(), "move", "--check", "--from", source.address, "--to", process.Single(t, "server.appear="+appear).Client)
	}
	check("cluster").expect(t, 0, "server.listen_single")
	single := check("single")
	if single.expect(t, 0); strings.Contains(single.output(), "server.listen_single") {
		t.Error(single.output())
	}
}

func TestMoveRefusesTransactionsOnASloppyTarget(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source := startRedis(t, firstServer(), "")
	sloppy, strict := process.Single(t, process.Dynamo), process.Single(t)
	check := func(target *process.Node) *child {
		return kvstore(t, t.TempDir(), "move", "--check", "--from", source.address, "--to", target.Client)
	}
	check(sloppy).expect(t, 0)
	process.Dial(t, source.address).Do("EVAL", "return 1", "0")
	check(sloppy).expect(t, 1, "kvstore cluster profile redis", "--accept 'sloppy'")
	check(strict).expect(t, 0)
}
