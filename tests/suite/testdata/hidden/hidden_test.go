package hidden

import (
	"testing"

	"kvstore/tests/need"
)

func TestLateNeed(t *testing.T)       { t.Parallel(); need.Long(t) }
func TestNeedOfASubtest(t *testing.T) { t.Run("part", func(t *testing.T) { need.Long(t) }) }
