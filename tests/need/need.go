// Package need lets a test state what it needs beyond Go and about half a second of a processor.
//
//	func TestRepliesMatchRedis(t *testing.T) {
//		need.Redis(t)
//
// Such a test skips itself unless the flag -run selects it. So `go test ./...` is the quick suite,
// and `go test -run . ./storage` runs all tests of a package. A selected test fails if the machine
// lacks what it needs.
//
// The calls must be the first statements of the test, because tests/suite reads them there. A test
// that needs a build tag, such as invariants, stands in a file with that tag.
package need

import (
	"flag"
	"testing"
)

// Long states that a test takes half a second of a processor or more, or waits for long.
func Long(t testing.TB) {
	t.Helper()
	skipUnlessSelected(t, "takes long")
}

// Release states that CI has no time for a test, such as a simulation of eight seconds.
func Release(t testing.TB) {
	t.Helper()
	skipUnlessSelected(t, "takes too long for CI")
}

// Redis states that a test runs redis-server or its tools.
func Redis(t testing.TB) {
	t.Helper()
	Machine(t, "Redis")
}

// Root states that a test creates namespaces.
func Root(t testing.TB) {
	t.Helper()
	Machine(t, "root or user namespaces")
}

// Machine states anything else that a machine with only Go may lack, such as "IPv6".
func Machine(t testing.TB, what string) {
	t.Helper()
	skipUnlessSelected(t, "needs "+what)
}

// MoreSeeds states that a test also belongs to the suites after its own, which give it more seeds.
// Only tests/suite acts on it.
func MoreSeeds(testing.TB) {}

// NoRace skips a long test under the race detector. The test runs one goroutine, or code that other
// tests run with more goroutines.
func NoRace(t testing.TB) {
	t.Helper()
	if detectsRaces {
		t.Skip("takes too long under the race detector")
	}
}

// IsQuick reports whether only tests without a need will run. TestMain may call it.
func IsQuick() bool {
	if !flag.Parsed() {
		flag.Parse()
	}
	return flag.Lookup("test.run").Value.String() == ""
}

func skipUnlessSelected(t testing.TB, reason string) {
	t.Helper()
	if IsQuick() {
		t.Skipf("%s; select it with -run", reason)
	}
}
