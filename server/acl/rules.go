package acl

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// MaxUserBytes limits the name and the rules of a user, which travel with each of its scripts.
const MaxUserBytes = 64 << 10

var errTooLong = fmt.Errorf("the name and the rules of a user may have at most %d bytes", MaxUserBytes)

// initialDefault is the stored form of the default user before any change.
const initialDefault = "on\x00nopass\x00sanitize-payload\x00~*\x00&*\x00+@all"

// draft is a user to which rules are being applied.
type draft struct {
	User
	check      func(rule string) error // validates rules on commands
	configured []string                // hashes of the passwords in the configuration
	nextReset  string                  // becomes User.reset if a rule removes all passwords
}

// newDraft decodes a stored user; "" is a new one. It accepts unknown commands, which a later release
// may have stored. After any other unknown rule the user has no rights.
func newDraft(name, stored string) *draft {
	if stored == "" && name == Default {
		stored = initialDefault
	}
	d := &draft{User: powerless(name), check: func(string) error { return nil }}
	for rule := range strings.SplitSeq(stored, separator) {
		if id, ok := strings.CutPrefix(rule, resetPrefix); ok {
			d.reset = id
		} else if id, ok := strings.CutPrefix(rule, rotationPrefix); ok {
			d.rotation = id
		} else if rule == configuredMark {
			d.isConfigured = true
		} else if h, ok := strings.CutPrefix(rule, revokedPrefix); ok {
			d.revoked = append(d.revoked, h)
		} else if d.apply(rule) != nil {
			return &draft{User: powerless(name)}
		}
	}
	return d
}

func powerless(name string) User { return User{Name: name, Selectors: []Selector{newSelector()}} }

// decode returns a stored user.
func (c *Catalog) decode(name, stored string) *User {
	u := &newDraft(name, stored).User
	for i := range u.Selectors {
		s := &u.Selectors[i]
		c.compile(s)
		reachesAll := s.allKeys && s.allChannels && !s.limitsDatabases
		u.Unrestricted = u.Unrestricted || reachesAll && !slices.Contains(s.allowed, false)
	}
	if !u.Unrestricted {
		u.Rights = name + separator + strings.Join(u.selectorRules(storedBoth), separator)
	}
	return u
}

// edit applies the arguments of ACL SETUSER to a stored user, and returns the next stored form.
func (c *Catalog) edit(name, stored string, args, configured []string, nextReset string) (string, error) {
	rules, err := joinSelectors(args)
	if err != nil {
		return "", err
	}
	d := newDraft(name, stored)
	d.check, d.configured, d.nextReset = c.checkRule, configured, nextReset
	for _, rule := range rules {
		if err := d.apply(rule); err != nil {
			return "", refusal("Error in ACL SETUSER modifier '" + rule + "': " + err.Error())
		}
	}
	switch stored = d.encode(); {
	case len(name)+len(stored) > MaxUserBytes:
		return "", errTooLong
	case name == Default && stored == initialDefault:
		return "", nil
	}
	return stored, nil
}

// joinSelectors makes one rule of each selector that spans several arguments.
func joinSelectors(args []string) (rules []string, err error) {
	for len(args) > 0 {
		last := 0
		if strings.HasPrefix(args[0], "(") {
			if last = slices.IndexFunc(args, func(a string) bool { return strings.HasSuffix(a, ")") }); last < 0 {
				return nil, refusal("Unmatched parenthesis in acl selector starting at '" + args[0] + "'.")
			}
		}
		rules, args = append(rules, strings.Join(args[:last+1], " ")), args[last+1:]
	}
	return rules, nil
}

func (d *draft) apply(rule string) error {
	switch lower := strings.ToLower(rule); {
	case rule == "":
	case lower == "on", lower == "off":
		d.enabled = lower == "on"
	case lower == "sanitize-payload", lower == "skip-sanitize-payload":
		d.skipSanitize = lower != "sanitize-payload"
	case lower == "nopass", lower == "resetpass":
		d.removePasswords()
		d.noPassword = lower == "nopass"
	case lower == "reset":
		d.removePasswords()
		next := powerless(d.Name)
		next.revoked, next.reset = d.revoked, d.reset
		d.User = next
	case lower == "clearselectors":
		d.Selectors = d.Selectors[:1]
	case rule[0] == '>', rule[0] == '<':
		return d.setPassword(hash(rule[1:]), rule[0] == '>')
	case rule[0] == '#', rule[0] == '!':
		return d.setPassword(rule[1:], rule[0] == '#')
	case rule[0] == '(' && strings.HasSuffix(rule, ")"):
		return d.addSelector(rule[1 : len(rule)-1])
	default:
		return d.Selectors[0].apply(rule, d.check)
	}
	return nil
}

func (d *draft) removePasswords() {
	d.Passwords, d.revoked, d.reset = nil, including(d.revoked, d.configured...), cmp.Or(d.nextReset, d.reset)
}

// setPassword adds or removes the password with the hash h.
func (d *draft) setPassword(h string, valid bool) error {
	switch {
	case len(h) != 2*sha256.Size || strings.Trim(h, "0123456789abcdef") != "":
		return errHash
	case valid:
		d.Passwords = including(d.Passwords, h)
	case !slices.Contains(d.withConfigured(d.configured).Passwords, h):
		return errNoPassword
	default:
		d.Passwords = slices.DeleteFunc(d.Passwords, func(old string) bool { return old == h })
		if slices.Contains(d.configured, h) {
			d.revoked = including(d.revoked, h)
		}
	}
	d.noPassword = false
	return nil
}

func (d *draft) addSelector(rules string) error {
	s := newSelector()
	for rule := range strings.FieldsFuncSeq(rules, func(r rune) bool { return strings.ContainsRune(spaces, r) }) {
		if err := s.apply(rule, d.check); err != nil {
			return err
		}
	}
	d.Selectors = append(d.Selectors, s)
	return nil
}
