package script

import (
	"debug/buildinfo"
	"runtime/debug"
	"slices"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestProgramHasItsLibraries reads the built program, because go.mod also lists what only tests use.
func TestProgramHasItsLibraries(t *testing.T) {
	need.Long(t)
	t.Parallel()
	info, err := buildinfo.ReadFile(process.Binary())
	if err != nil {
		t.Fatal(err)
	}
	for _, library := range []string{"tidwall/redcon", "hashicorp/memberlist", "bits-and-blooms/bloom/v3", "rs/zerolog", "BurntSushi/toml"} {
		if !slices.ContainsFunc(info.Deps, func(m *debug.Module) bool { return m.Path == "github.com/"+library }) {
			t.Errorf("the program is built without %s", library)
		}
	}
}
