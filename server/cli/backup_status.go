package cli

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"kvstore/config"
	"kvstore/server/admin"
)

// describe adds what the node knows of backups to its status.
func (b backer) describe(list *admin.NodeList) {
	list.BackedUp, list.HeldByBackups = b.node.BackedUp(), b.node.HeldByBackups()
	for _, c := range b.node.Flushed() {
		dir, _ := filepath.Abs(c.Dir) // it is empty if the working directory is gone
		list.Flushed = append(list.Flushed, admin.Flushed{Dir: cmp.Or(dir, c.Dir), At: c.At, Until: c.Until, Keys: c.Keys})
	}
}

// backupLines returns what status and the console say of backups.
func backupLines(list admin.NodeList, now time.Time) (lines []string) {
	if !list.BackedUp.IsZero() {
		lines = append(lines, "last backup: "+age(now.Sub(list.BackedUp))+" ago")
	}
	if list.HeldByBackups > 0 {
		lines = append(lines, "the links of backups and flushes hold "+approxSize(list.HeldByBackups)+" of obsolete data on this disk")
	}
	for _, c := range list.Flushed {
		lines = append(lines, fmt.Sprintf("the flush of %s (%s here) can be undone for %s, from %s", c.At.Format(time.RFC3339), plural(int(c.Keys), "key"), age(c.Until.Sub(now)), c.Dir))
	}
	return lines
}

// age formats a time in its largest unit, rounded down.
func age(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 3*day:
		return fmt.Sprintf("%dd", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return fmt.Sprintf("%ds", max(d, 0)/time.Second)
}

// isOverdue reports whether a time, unless it is zero, is older than backup.max_age.
func isOverdue(since time.Time, live *config.Live) bool {
	most := live.Config().Backup.MaxAge
	return !since.IsZero() && most > 0 && time.Since(since) > most
}

// backupSampler emits the metrics of backups.
func backupSampler(backedUp, awaited func() time.Time, live *config.Live) admin.Sampler {
	return func(emit func(admin.Sample)) {
		gauge := func(name, help string, v float64) {
			emit(admin.Sample{Name: "kvstore_backup_" + name, Help: help, Kind: admin.Gauge, Value: v})
		}
		at, last, waited := backedUp(), 0.0, 0.0
		if !at.IsZero() {
			last = float64(at.Unix())
			gauge("age_seconds", "Age of the last good backup. It is absent before the first one.", time.Since(at).Seconds())
		}
		if since := cmp.Or(at, awaited()); !since.IsZero() {
			waited = time.Since(since).Seconds()
		}
		gauge("awaited_seconds", "Time since the last good backup, or before it since the first one was attempted or scheduled. Otherwise 0.", waited)
		gauge("last_success_seconds", "Unix time of the last good backup, or 0.", last)
		gauge("max_age_seconds", "The setting backup.max_age.", live.Config().Backup.MaxAge.Seconds())
	}
}

func runDropFlushed(s *shell, args []string) error {
	client, addr, err := s.adminClientFor("backup", args)
	if err != nil {
		return err
	}
	dropped, err := client.DropFlushed(context.Background())
	if err != nil {
		return requestError(addr, err)
	}
	_, err = fmt.Fprintf(s.stdout, "dropped %s\n", plural(dropped, "checkpoint"))
	return err
}
