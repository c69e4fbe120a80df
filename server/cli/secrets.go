package cli

import (
	"fmt"
	"regexp"
	"slices"

	"kvstore/config"
)

// urlWithPassword matches an argument that is, or ends with, an address such as redis://:PASSWORD@HOST.
var urlWithPassword = regexp.MustCompile(`(^|=)[a-z+-]+://[^/@:]*:[^@]+@`)

// secretsWarning returns a warning if a command line has a secret, or "".
func secretsWarning(args []string) string {
	if slices.Equal(config.MaskArgs(args), args) && !slices.ContainsFunc(args, urlWithPassword.MatchString) {
		return ""
	}
	return "a secret is given as a flag, so ps shows it to all users of this machine: use the configuration file or the environment"
}

// warnOfSecrets prints secretsWarning for a command. A server logs it instead, and kvstore backup - prints its JSON
// to standard error.
func (s *shell) warnOfSecrets(command string, args []string) {
	printsJSON := slices.Contains(args, "-") && slices.Contains(args, "--json")
	if warning := secretsWarning(args); warning != "" && command != "server" && !printsJSON {
		fmt.Fprintln(s.stderr, "warning: "+warning)
	}
}
