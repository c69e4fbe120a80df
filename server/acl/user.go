package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"
)

// Default is the name of the user of new connections.
const Default = "default"

// User is a user at one time. Callers must not modify it.
type User struct {
	// Unrestricted says that the user may run every command on every key and channel.
	Unrestricted bool
	// Gone says that the connections of this user must close. It has no rights.
	Gone bool
	// Outdated says that the user was Gone before this node knew. Replies under way must be dropped.
	Outdated  bool
	Name      string
	Passwords []string   // SHA-256, in hexadecimal
	Selectors []Selector // the first has the rules outside of parentheses
	// Rights is the name and the selectors, for Users.WithRights on another node. It is empty if the user
	// is Unrestricted.
	Rights string

	enabled, noPassword bool
	skipSanitize        bool     // has no effect; clients expect to read it back
	revoked             []string // hashes of configured passwords that rules have removed
	reset               string   // names the last rule that removed all passwords; see revokeConfigured
	rotation            string   // names the rotation that has begun last; see rotationTo
	isConfigured        bool     // only configurations have changed the default user
}

func hash(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// isPristine reports whether no command has changed the default user.
func (u *User) isPristine() bool {
	plain := *u
	if plain.reset, plain.rotation, plain.isConfigured = "", "", false; u.isConfigured {
		plain.Passwords, plain.noPassword, plain.revoked = nil, true, nil
	}
	return plain.encode() == initialDefault
}

// accepts checks the hash of a password in constant time.
func (u *User) accepts(given string) bool {
	matches := 0
	for _, want := range u.Passwords {
		matches |= subtle.ConstantTimeCompare([]byte(given), []byte(want))
	}
	return u.enabled && (u.noPassword || matches == 1)
}

// withConfigured returns the user with these further hashes of passwords, except revoked ones.
func (u *User) withConfigured(hashes []string) *User {
	for _, h := range hashes {
		if !slices.Contains(u.revoked, h) {
			next := *u
			next.Passwords, next.noPassword = including(slices.Clip(u.Passwords), h), false
			u = &next
		}
	}
	return u
}

// AllowsChannel reports whether any selector allows a channel or a pattern.
func (u *User) AllowsChannel(name string, isPattern bool) bool {
	return slices.ContainsFunc(u.Selectors, func(s Selector) bool { return s.AllowsChannel([]byte(name), isPattern) })
}

// Flags returns the flags of ACL GETUSER.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.enabled {
		flags[0] = "on"
	}
	if u.noPassword {
		flags = append(flags, "nopass")
	}
	if u.skipSanitize {
		return append(flags, "skip-sanitize-payload")
	}
	return append(flags, "sanitize-payload")
}

// String returns the user's line of ACL LIST.
func (u *User) String() string {
	return strings.Join(slices.Concat([]string{"user", u.Name}, u.Flags(), prefixed("#", u.Passwords), u.selectorRules("~")), " ")
}

// A stored user is a list of rules. Only there, revokedPrefix marks a revoked hash. Patterns with full
// access have storedBoth, because the pattern "*" with the short prefix would be the rule allkeys.
const (
	separator     = "\x00"
	revokedPrefix = "^"
	storedBoth    = "%RW~"

	// Earlier releases keep these as hashes that match nothing.
	resetPrefix    = revokedPrefix + "*"
	rotationPrefix = revokedPrefix + ">"
	configuredMark = revokedPrefix + "="
)

// encode returns the stored form of the user.
func (u *User) encode() string {
	rules := slices.Concat(u.Flags(), prefixed("#", u.Passwords), prefixed(revokedPrefix, u.revoked))
	if u.reset != "" {
		rules = append(rules, resetPrefix+u.reset)
	}
	if u.rotation != "" {
		rules = append(rules, rotationPrefix+u.rotation)
	}
	if u.isConfigured {
		rules = append(rules, configuredMark)
	}
	return strings.Join(append(rules, u.selectorRules(storedBoth)...), separator)
}

func (u *User) selectorRules(both string) []string {
	rules := u.Selectors[0].rules(both)
	for _, s := range u.Selectors[1:] {
		rules = append(rules, "("+strings.Join(s.rules(both), " ")+")")
	}
	return rules
}

func prefixed(prefix string, list []string) (out []string) {
	for _, item := range list {
		out = append(out, prefix+item)
	}
	return out
}
