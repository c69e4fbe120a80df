package moving

import (
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestAMoveCallsNoLossOfSiblingsSafe(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	old, node := process.Single(t, process.Dynamo), process.Single(t)
	s, source := &scene{T: t, dir: t.TempDir(), source: &redis{address: old.Client}, node: node, target: dial(t, node.Client)}, dial(t, old.Client)
	hide := func(key string) {
		source.do("VCLOCK", "SET", key, "", "apples")
		source.do("VCLOCK", "DEL", key, "")
	}
	source.do("SELECT", 5)
	hide("alone")
	source.do("SELECT", 0)
	hide("hidden")
	source.do("MSET", "two", "apples", "counter", 1, "deleted", 1)
	source.do("VCLOCK", "SET", "two", "", "pears")
	source.do("INCR", "counter")
	source.do("DEL", "deleted")
	s.start("--scan").expect(t, 1, "siblings", "(3)", `"alone"`, `"hidden"`, `"two"`)
	s.start("--scan", "--replace", "--skip").expect(t, 0, "left out", "siblings", "(3)")

	s.followBack("--from", old.Client, "--to", node.Client, "--replace")
	hide("late")
	s.finish().expect(t, 1, "not safe to switch", "siblings", "(4)")
	source.do("DEL", "hidden", "late")
	source.do("SET", "two", "apples,pears")
	source.do("SELECT", 5)
	source.do("DEL", "alone")
	s.finish().expect(t, 0, "compared 2 keys")
}
