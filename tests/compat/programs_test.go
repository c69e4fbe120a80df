package compat

import (
	"crypto/sha1"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/process"
)

// runPrograms replays testdata/programs.txt, which describes its own format.
func runPrograms(t *testing.T, nodes []*process.Node) {
	text, err := os.ReadFile("testdata/programs.txt")
	if err != nil {
		t.Fatal(err)
	}
	for i, program := range strings.Split(string(text), "\n\n")[1:] {
		lines := strings.Split(strings.TrimSpace(strings.ReplaceAll(program, "\n\t", " ")), "\n")
		t.Run(lines[0], func(t *testing.T) {
			c := conversation{words: map[string]string{}, conns: map[string]*process.Conn{}}
			for j, name := range []string{"a", "b", "c"} {
				c.conns[name] = process.Dial(t, nodes[(i+j)%len(nodes)].Client)
			}
			for _, line := range lines[1:] {
				c.play(t, line)
			}
		})
	}
}

type conversation struct {
	conns map[string]*process.Conn
	words map[string]string // the texts and digests of scripts
}

func (c conversation) play(t *testing.T, line string) {
	first, rest, _ := strings.Cut(line, " ")
	if name, isScript := strings.CutPrefix(first, "$"); isScript {
		c.words[first], c.words["#"+name] = rest, fmt.Sprintf("%x", sha1.Sum([]byte(rest)))
		return
	}
	command, want, _ := strings.Cut(rest, "=> ")
	args := strings.Fields(command)
	for i, arg := range args {
		if word, ok := c.words[arg]; ok {
			args[i] = word
		}
	}
	receive := c.conns[first].Reply
	if len(args) > 0 {
		receive = func() (string, error) { return c.conns[first].Try(args...) }
	}
	if word, ok := c.words[want]; ok {
		want = word
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(want), "<n>", "[0-9]+")
	if got, err := receive(); err != nil || !regexp.MustCompile("^"+pattern+"$").MatchString(got) {
		t.Fatalf("%s\ngot %s, %v", line, got, err)
	}
}
