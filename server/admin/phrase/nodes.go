package phrase

import (
	"fmt"
	"strings"
	"time"

	"kvstore/config"
	"kvstore/server/admin"
	"kvstore/storage/plural"
)

// InStates returns the number of nodes by state, live ones first.
func InStates(states map[string]int, all int) string {
	text := plural.Of(all, "node")
	if states["alive"] == all && all > 0 {
		return text + ", all alive"
	}
	for _, state := range []string{"alive", "suspect", "dead"} {
		if n := states[state]; n > 0 {
			text += fmt.Sprintf(", %d %s", n, state)
		}
	}
	return text
}

// Moving returns a member's progress, the partitions that it has to drop, and the reason for a
// delay.
func Moving(m *admin.NodeMoving) string {
	var parts []string
	if m.Planned > m.Done {
		parts = append(parts, movingProgress(m))
	}
	if m.Dropping > 0 {
		parts = append(parts, plural.Of(m.Dropping, "partition")+" to drop")
	}
	if m.Reason != "" {
		parts = append(parts, "delayed: "+m.Reason)
	}
	return strings.Join(parts, "; ")
}

// MovedPart returns the progress of a member's transfers, from 0 to 1. Sizes are estimates, so it stays below 1 until the
// last partition has moved.
func MovedPart(m *admin.NodeMoving) float64 {
	if m.Planned <= m.Done {
		return 1
	}
	part := float64(m.Done + m.Copied)
	if m.AllBytes > 0 {
		part += float64(m.Moving-m.Copied) * min(float64(m.Bytes)/float64(m.AllBytes), 1)
	}
	return min(part/float64(m.Planned), 0.99)
}

func movingProgress(m *admin.NodeMoving) string {
	line := fmt.Sprintf("%d of %s", m.Done, plural.Of(m.Planned, "partition"))
	if m.Moving > 0 {
		line += fmt.Sprintf(", %d moving", m.Moving)
	}
	if m.AllBytes > 0 {
		line += fmt.Sprintf(": %v of about %v", Size(m.Bytes), Size(m.AllBytes))
	}
	if m.Moving > 0 && m.Rate > 0 {
		line += fmt.Sprintf(", %v a second", Size(int64(m.Rate)))
	}
	if m.SecondsLeft > 0 {
		line += fmt.Sprintf(", about %v left", duration(m.SecondsLeft))
	}
	return line
}

// FillProgress formats how far the other nodes have filled a node.
func FillProgress(f *admin.FillProgress) string {
	line := fmt.Sprintf("%s to go, %d%% done, %s and %v taken over", plural.Of(f.Partitions-f.Done, "partition"), f.Percent, plural.Of(int(f.Keys), "key"), config.ByteSize(f.Bytes))
	return line + Pace(f.BytesASecond, f.SecondsLeft)
}

// Pace continues a line with the rate of a copy and the time left, as far as they are known.
func Pace(bytesASecond, secondsLeft float64) (text string) {
	if bytesASecond > 0 {
		text = fmt.Sprintf(", %v a second", Size(int64(bytesASecond)))
	}
	if secondsLeft > 0 {
		text += fmt.Sprintf(", about %v left", time.Duration(secondsLeft*float64(time.Second)).Round(time.Second))
	}
	return text
}
