package compat

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestClientsShowCertificates runs each client with a certificate of the node's authority, with that of another
// one, and without any.
func TestClientsShowCertificates(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	ours, others := process.NewAuthority(t), process.NewAuthority(t)
	cert, key := ours.Issue()
	n := process.Single(t, "server.tls_cert="+cert, "server.tls_key="+key, "server.tls_ca="+ours.File, "server.tls_auth_clients=yes")
	library := func(command ...string) func(own ...string) []string {
		return func(own ...string) []string { return slices.Concat(command, []string{ours.File, n.Client}, own) }
	}
	for name, command := range map[string]func(own ...string) []string{
		"go-redis": library(goredis(t), "tls"),
		"ioredis":  library(node(t, "tls")...),
		"redis-cli": func(own ...string) []string {
			command := []string{program(t, "redis-cli", "redis-tools"), "-u", "rediss://" + n.Client, "--cacert", ours.File}
			if len(own) > 0 {
				command = append(command, "--cert", own[0], "--key", own[1])
			}
			return append(command, "ping")
		},
	} {
		for certificate, args := range map[string][]string{"ours": command(ours.Issue()), "another": command(others.Issue()), "none": command()} {
			out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
			t.Logf("%s with %s: %s", name, certificate, out)
			if served := strings.Contains(string(out), "PONG"); served != (certificate == "ours") {
				t.Errorf("%s with %s: served is %v, and the exit %v", name, certificate, served, err)
			}
		}
	}
}
