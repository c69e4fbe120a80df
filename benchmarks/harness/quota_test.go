//go:build linux

package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestQuotaFailsWithoutControlGroups(t *testing.T) {
	var q Quotas
	if _, err := q.create(t.TempDir(), "test", 1); err == nil || !strings.Contains(err.Error(), "needs root, and control groups") {
		t.Errorf("a quota in an ordinary directory gives %v", err)
	}
	if err := q.Remove(); err != nil {
		t.Error(err)
	}
}

func TestQuotaIsAShareOfItsPeriod(t *testing.T) {
	for _, c := range []struct {
		period     time.Duration
		isVersion1 bool
		files      map[string]string
	}{
		{20 * time.Millisecond, true, map[string]string{"cpu.cfs_quota_us": "2500", "cpu.cfs_period_us": "20000"}},
		{20 * time.Millisecond, false, map[string]string{"cpu.max": "2500 20000"}},
		{0, false, map[string]string{"cpu.max": "12500 100000"}},
	} {
		dir, q := t.TempDir(), Quotas{Period: c.period}
		for name := range c.files {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if err := q.limit(dir, 0.125, c.isVersion1); err != nil {
			t.Fatal(err)
		}
		for name, want := range c.files {
			if got := string(contents(filepath.Join(dir, name))); got != want {
				t.Errorf("%s has %q, want %q", name, got, want)
			}
		}
	}
}
