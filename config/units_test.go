package config

import (
	"strings"
	"testing"
	"time"
)

func TestParseByteSize(t *testing.T) {
	for _, tc := range []struct {
		text string
		want ByteSize
		err  string
	}{
		{text: "0", want: 0}, {text: "4096", want: 4 * KiB}, {text: "64MiB", want: 64 * MiB}, {text: "64 mib", want: 64 * MiB},
		{text: "1KB", want: 1000}, {text: "3gb", want: 3e9}, {text: "1TiB", want: TiB}, {text: "7B", want: 7},
		{text: "512Mi", want: 512 * MiB}, {text: "1g", want: 1e9}, {text: "1.5GiB", want: 1536 * MiB}, {text: "0.1k", want: 100},
		{text: "", err: "not a size"}, {text: "MiB", err: "not a size"}, {text: "-1MiB", err: "not a size"},
		{text: "1.5", err: "not a size"}, {text: "1.GiB", err: "not a size"}, {text: "1PiB", err: "not a size"}, {text: "9223372036854775808", err: "not a size"},
		{text: "8388608TiB", err: "too large for a size"},
	} {
		got, err := ParseByteSize(tc.text)
		if strings.Split(message(err), " such as ")[0] != tc.err || got != tc.want {
			t.Errorf("ParseByteSize(%q) = %d, %q; want %d, %q", tc.text, got, message(err), tc.want, tc.err)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for text, hours := range map[string]time.Duration{"1d": 24, "1.5d": 36, "7d12h": 180, "2h": 2, "d": 0, "1d1": 0, "-1d": 0, "1w": 0, "999999d": 0} {
		got, err := parseDuration(text)
		if got != hours*time.Hour || (hours == 0) != strings.Contains(message(err), "such as 500ms") {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
}

func message(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestByteSizeString(t *testing.T) {
	for want, b := range map[string]ByteSize{"0B": 0, "100B": 100, "1KiB": KiB, "1536KiB": 1536 * KiB, "64MiB": 64 * MiB, "2TiB": 2 * TiB} {
		if b.String() != want {
			t.Errorf("%d prints as %s, want %s", int64(b), b, want)
		}
	}
}

func TestFormatDuration(t *testing.T) {
	for want, d := range map[string]time.Duration{"0s": 0, "500ms": 500 * time.Millisecond, "1h": time.Hour, "1h30m": 90 * time.Minute, "1m": time.Minute, "1m30s": 90 * time.Second, "10s": 10 * time.Second, "1h0m5s": time.Hour + 5*time.Second} {
		if got := formatDuration(d); got != want {
			t.Errorf("%d prints as %s, want %s", d, got, want)
		}
	}
}

// FuzzParseByteSize checks that the output of String parses to the same size.
func FuzzParseByteSize(f *testing.F) {
	for _, seed := range []string{"0", "64MiB", "1 kb", "-1", "9223372036854775807", "8388607TiB"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		b, err := ParseByteSize(text)
		if err != nil {
			return
		}
		if b < 0 {
			t.Fatalf("%q is negative", text)
		}
		if again, err := ParseByteSize(b.String()); err != nil || again != b {
			t.Fatalf("%q is %d, printed %s, read back %d, %v", text, b, b, again, err)
		}
	})
}

// FuzzFromTOML checks that no text makes the parser panic, and that Load accepts the output of
// File.
func FuzzFromTOML(f *testing.F) {
	for _, seed := range []string{"", Example(), "[server]\nlisten = 5", "server.timeout = \"1s\"", "[[server]]\n", "[cluster]\njoin = [\"a:1\", 5]",
		"[server]\nlisten = 2020-01-01", "server = 5", "[node]\nname = \"\\u0007\"", "[cluster]\nsecret = \"AAAAAAAAAAAAAAAAAAAAAA==\""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		settings, err := FromTOML("f", text)
		if err != nil {
			return
		}
		c, err := Load(settings)
		if err != nil {
			return
		}
		again, err := FromTOML("f", File(c))
		if err != nil {
			t.Fatalf("written:\n%s\n%v", File(c), err)
		}
		d, err := Load(again)
		if err != nil {
			t.Fatalf("written:\n%s\n%v", File(c), err)
		}
		for _, field := range Fields() {
			if c.Text(field.Key) != d.Text(field.Key) {
				t.Fatalf("%s was %q, read back %q", field.Key, c.Text(field.Key), d.Text(field.Key))
			}
		}
	})
}
