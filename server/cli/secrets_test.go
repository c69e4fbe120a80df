package cli

import (
	"strings"
	"testing"
)

func TestASecretAsAFlagGetsAWarning(t *testing.T) {
	for line, want := range map[string]bool{
		"--server.requirepass=hush": true, "--cluster.secret hush": true, "--requirepass hush": true, "--backup.s3_secret_key=hush": true,
		"--from redis://:hush@host": true, "--to=rediss://user:hush@host:6379": true,
		"--server.requirepass=": false, "--server.requirepass_file=/run/password": false, "--from redis://user@host:6379": false,
	} {
		var said strings.Builder
		(&shell{stderr: &said}).warnOfSecrets("move", strings.Fields(line))
		if got := said.String(); strings.Contains(got, "ps shows it") != want || strings.Contains(got, "hush") {
			t.Errorf("%s: %q", line, got)
		}
	}
}
