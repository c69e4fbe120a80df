package txn

import (
	"testing"

	"kvstore/cluster/vclock"
)

func TestPreviewStandsOnlyForAKeyThatTheRunHasNotChanged(t *testing.T) {
	const version = 7
	for name, c := range map[string]struct {
		use  copyUse
		want bool
	}{
		"untouched":                  {copyUse{}, true},
		"read at that version":       {copyUse{loaded: true, read: true, base: version}, true},
		"read at another one":        {copyUse{loaded: true, read: true, base: version + 1}, false},
		"written":                    {copyUse{loaded: true, read: true, base: version, dot: vclock.Dot{Time: 1}}, false},
		"with a write that is ahead": {copyUse{mayWrite: true}, false},
	} {
		k := &workingCopy{copyUse: c.use}
		if k.strict = true; k.mayHave(version) != c.want {
			t.Errorf("%s: the preview stands: %v", name, !c.want)
		}
	}
}
