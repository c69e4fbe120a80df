package phrase

import (
	"fmt"
	"time"

	"kvstore/server/admin"
	"kvstore/storage/plural"
)

// BackupLines returns what status and the console say of backups.
func BackupLines(list admin.NodeList, now time.Time) (lines []string) {
	if !list.BackedUp.IsZero() {
		lines = append(lines, "last backup: "+Age(now.Sub(list.BackedUp))+" ago")
	}
	if list.HeldByBackups > 0 {
		lines = append(lines, "the links of backups and flushes hold "+Size(list.HeldByBackups)+" of obsolete data on this disk")
	}
	for _, c := range list.Flushed {
		lines = append(lines, fmt.Sprintf("the flush of %s (%s here) can be undone for %s, from %s", c.At.Format(time.RFC3339), plural.Of(int(c.Keys), "key"), Age(c.Until.Sub(now)), c.Dir))
	}
	return lines
}
