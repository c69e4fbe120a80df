package gossip

import (
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestOnlyAbsentSeedsGetTimeBeforeAWarning(t *testing.T) {
	t.Parallel()
	got := []zerolog.Level{absent.levelAfter(time.Minute), absent.levelAfter(startWindow), otherKey.levelAfter(0)}
	if want := []zerolog.Level{zerolog.InfoLevel, zerolog.WarnLevel, zerolog.WarnLevel}; !slices.Equal(got, want) {
		t.Errorf("levels %v, want %v", got, want)
	}
}
