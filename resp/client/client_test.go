package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"h": "h:6379   false", "[::1]:7": "[::1]:7   false", "redis://:p%40@h:1/0": "h:1  p@ false", "redis://p@h": "h:6379  p false",
		"rediss://u:p@h": "h:6379 u p true", "unix://:p@/run/s": "/run/s  p false",
		"redis://h/3": "", "http://h": "", "redis://:hunter2#@h": "", "redis://:hunter2/x@h": "", "": "",
	} {
		a, err := Parse(text, nil)
		got := fmt.Sprintf("%s %s %s %t", a.Host, a.User, a.Password, a.TLS != nil)
		if (err != nil) != (want == "") || err == nil && got != want || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestSnapshot(t *testing.T) {
	for _, stream := range []string{"\n\n$6\r\nfilemaPING", "\n$EOF:mark\r\nfilemamarkPING"} {
		var file strings.Builder
		r := Reader{From: iotest.OneByteReader(strings.NewReader(stream + "\n"))}
		err := r.Snapshot(&file)
		if rest, _ := r.line(); err != nil || file.String() != "filema" || string(rest) != "PING" {
			t.Errorf("%q: %q and %q, %v", stream, file.String(), rest, err)
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, seed := range []string{"*2\r\n$1\r\na\r\n*-1\r\n", "$9223372036854775807\r\n", "*99999999999\r\n:1\r\n", "$EOF:m\r\nam", strings.Repeat("*1\r\n", 100)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var file strings.Builder
		r := Reader{From: strings.NewReader(text)}
		_, _ = r.Reply()
		if _ = r.Snapshot(&file); r.Offset > int64(len(text)) || cap(r.rest) > 2*len(text)+readSize {
			t.Errorf("offset %d with %d bytes of memory", r.Offset, cap(r.rest))
		}
	})
}

func TestNamesOfCommands(t *testing.T) {
	var c Commands
	c.Begin("PING", 0).Begin("RESTORE", 11).Word("*1\r\n$3\r\nDEL\r\n")
	for range 10 {
		c.Word("")
	}
	c.Begin("UNLINK", 1).Int(7)
	if got := strings.Join(slices.Collect(c.Names()), " "); got != "PING RESTORE UNLINK" {
		t.Error(got)
	}
}
