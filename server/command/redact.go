package command

import "strings"

// Redact returns the arguments of a command for MONITOR and SLOWLOG, with passwords redacted.
func Redact(c *Command, args [][]byte) [][]byte {
	var hide func(i int) bool
	switch c.fullName {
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
		return args
	}
	shown := make([][]byte, len(args))
	for i, a := range args {
		if shown[i] = a; hide(i) {
			shown[i] = []byte("(redacted)")
		}
	}
	return shown
}

// isSecret reports whether a setting may hold a password, by its name.
func isSecret(setting string) bool {
	return strings.Contains(setting, "pass") || strings.Contains(setting, "secret")
}
