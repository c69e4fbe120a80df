package command

import (
	"bytes"
	"strings"
	"testing"
)

func TestNoCallShowsAPassword(t *testing.T) {
	table := NewTable()
	for _, call := range []string{
		"AUTH sesame", "HELLO 3 AUTH sesame sesame SETNAME n", "MIGRATE h 1 k 0 5 AUTH sesame", "MIGRATE h 1 k 0 5 AUTH2 sesame sesame KEYS a",
		"ACL SETUSER sesame sesame", "CONFIG SET timeout 1 requirepass sesame", "config set masterauth sesame",
	} {
		for _, carrier := range []string{"", "QUORUM CALL all all", "quorum strict", "QUORUM STRICT QUORUM CALL - -", "ACL DRYRUN u", "COMMAND GETKEYS"} {
			words := strings.TrimSpace(carrier + " " + call)
			args := bytes.Fields([]byte(words))
			cmd, _ := table.Resolve(nil, args)
			if cmd == nil {
				t.Fatalf("%s is no call", words)
			}
			got := string(bytes.Join(Redact(cmd, args), []byte(" ")))
			if got != strings.ReplaceAll(words, "sesame", "(redacted)") || string(bytes.Join(args, []byte(" "))) != words {
				t.Errorf("%s is shown as %s", words, got)
			}
		}
	}
}
