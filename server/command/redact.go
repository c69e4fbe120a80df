package command

import (
	"slices"
	"strings"
)

// Redact returns the arguments of a command for MONITOR and SLOWLOG, with passwords redacted.
func Redact(c *Command, args [][]byte) [][]byte { return redact(c.fullName, args) }

// carriers are the commands whose last arguments are another call, each with the position of that.
var carriers = map[string]int{"quorum|call": 4, "quorum|strict": 2, "acl|dryrun": 3, "command|getkeys": 2, "command|getkeysandflags": 2}

// innermost returns the full name and the position of the call within all carriers. It needs no table, because a call
// that is refused shows too.
func innermost(name string, args [][]byte) (_ string, at int) {
	for carriers[name] > 0 && at+carriers[name] < len(args) {
		at += carriers[name]
		name = strings.ToLower(string(args[at]))
		if isContainer := name == "quorum" || name == "acl" || name == "command" || name == "config"; isContainer && at+1 < len(args) {
			name += "|" + strings.ToLower(string(args[at+1]))
		}
	}
	return name, at
}

func redact(name string, all [][]byte) [][]byte {
	var hide func(i int) bool
	name, at := innermost(name, all)
	args := all[at:]
	switch name {
	case "auth":
		hide = func(i int) bool { return i > 0 }
	case "acl|setuser", "acl|getuser", "acl|deluser":
		hide = func(i int) bool { return i > 1 }
	case "hello":
		hide = func(i int) bool {
			return i > 1 && equalFold(args[i-1], "auth") || i > 2 && equalFold(args[i-2], "auth")
		}
	case "migrate":
		hide = func(i int) bool {
			return i > 2 && (keywordIndex(args[i-1], "auth", "auth2") >= 0 || equalFold(args[i-2], "auth2"))
		}
	case "config|set":
		hide = func(i int) bool {
			return i > 2 && i%2 == 1 && isSecret(strings.ToLower(string(args[i-1])))
		}
	default:
		return all
	}
	shown := slices.Clone(all)
	for i := range args {
		if hide(i) {
			shown[at+i] = []byte("(redacted)")
		}
	}
	return shown
}

// isSecret reports whether a setting may hold a password, by its name.
func isSecret(setting string) bool {
	return strings.Contains(setting, "pass") || strings.Contains(setting, "secret") || slices.Contains([]string{"masterauth", "primaryauth", "server.users", "backup.s3_access_key"}, setting)
}
