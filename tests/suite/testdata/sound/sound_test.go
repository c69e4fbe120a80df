package sound

import (
	"testing"

	"kvstore/tests/need"
)

func TestPlain(t *testing.T)       {}
func TestNoRace(t *testing.T)      { need.NoRace(t) }
func TestQuickFamily(t *testing.T) { need.MoreSeeds(t) }
func TestLong(t *testing.T)        { need.Long(t) }
func TestRedis(t *testing.T)       { need.Redis(t) }
func TestRoot(t *testing.T)        { need.Root(t) }
func TestMachine(t *testing.T)     { need.Machine(t, "a printer") }
func TestLongFamily(t *testing.T)  { need.Long(t); need.MoreSeeds(t) }
func TestRelease(t *testing.T)     { need.Release(t); need.Redis(t) }
