package cli

import (
	"testing"
	"time"
)

func TestTimesOfBefore(t *testing.T) {
	now := time.Date(2030, 1, 31, 15, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"14:03": "01-31 13:03:00", "9:03:20": "01-31 08:03:20", "13:03Z": "01-31 13:03:00", "08:03-05:00": "01-31 13:03:00",
		"2030-01-30": "01-29 23:00:00", "2030-01-30 14:03": "01-30 13:03:00", "2030-01-30T14:03:05Z": "01-30 14:03:05",
		"23:50": "", "": "", "yesterday": "", "14": "", "0001-01-01T00:00:00Z": "",
	} {
		got := ""
		if at, err := parseTime(text, now); err == nil {
			got = at.UTC().Format("01-02 15:04:05")
		}
		if got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}
