package acl

import (
	"cmp"
	"slices"
	"strings"

	"kvstore/resp"
)

// Access is a set of ways to use a key. A command that only looks at its existence or size needs none.
type Access uint8

// The ways to use a key.
const (
	Read Access = 1 << iota
	Write
)

// Selector is a set of commands, with the databases, keys and channels on which they may run.
type Selector struct {
	commands             []string // rules in their order; the first is +@all or -@all
	keys                 []keyPattern
	channels             []string
	allKeys, allChannels bool
	databases            []int // in order; they count only with limitsDatabases
	limitsDatabases      bool

	// Catalog.compile derives these, by the index of a command.
	allowed        []bool
	firstArguments map[int][]string // with which a forbidden command is allowed, as in +select|0
}

type keyPattern struct {
	glob   string
	access Access
}

func newSelector() Selector { return Selector{commands: []string{"-@all"}} }

// AllowsCommand reports whether a call of the command with this index in the Catalog is allowed.
func (s *Selector) AllowsCommand(index int, args [][]byte) bool {
	return s.allowed[index] || len(args) > 1 && slices.ContainsFunc(s.firstArguments[index], func(first string) bool {
		return len(first) == len(args[1]) && strings.EqualFold(first, string(args[1]))
	})
}

// AllowsKey reports whether one pattern gives all the needed access to a key.
func (s *Selector) AllowsKey(key []byte, need Access) bool {
	return s.allKeys || slices.ContainsFunc(s.keys, func(p keyPattern) bool { return p.access&need == need && resp.Match([]byte(p.glob), key) })
}

// ReadsAllKeys reports whether every key may be read.
func (s *Selector) ReadsAllKeys() bool {
	return s.allKeys || slices.ContainsFunc(s.keys, func(p keyPattern) bool { return p.access&Read != 0 && p.glob == "*" })
}

// AllowsChannel reports whether a channel is allowed. A pattern must equal one of the selector's.
func (s *Selector) AllowsChannel(name []byte, isPattern bool) bool {
	return s.allChannels || slices.ContainsFunc(s.channels, func(glob string) bool {
		if isPattern {
			return glob == string(name)
		}
		return resp.Match([]byte(glob), name)
	})
}

// apply applies a rule that is not empty. check validates rules on commands.
func (s *Selector) apply(rule string, check func(rule string) error) error {
	switch lower := strings.ToLower(rule); {
	case lower == "allkeys", lower == "~*", lower == "resetkeys":
		s.keys, s.allKeys = nil, lower != "resetkeys"
	case lower == "allchannels", lower == "&*", lower == "resetchannels":
		s.channels, s.allChannels = nil, lower != "resetchannels"
	case lower == "alldbs", lower == "resetdbs":
		s.databases, s.limitsDatabases = nil, lower == "resetdbs"
	case strings.HasPrefix(lower, "db="):
		return s.setDatabases(lower[len("db="):])
	case lower == "allcommands", lower == "+@all":
		s.commands = []string{"+@all"}
	case lower == "nocommands", lower == "-@all":
		s.commands = []string{"-@all"}
	case rule[0] == '~', rule[0] == '%':
		return s.addKeys(rule)
	case rule[0] == '&':
		return s.addChannels(rule[1:])
	case rule[0] == '+', rule[0] == '-':
		// The rule overrides earlier ones on the same command and on its subcommands.
		name, subcommands := lower[1:], lower[1:]+"|"
		s.commands = append(slices.DeleteFunc(s.commands, func(old string) bool {
			return old[1:] == name || strings.HasPrefix(old[1:], subcommands)
		}), lower)
		return check(lower)
	default:
		return errSyntax
	}
	return nil
}

func (s *Selector) addKeys(rule string) error {
	prefix, glob, found := strings.Cut(rule, "~")
	letters := strings.ToUpper(strings.TrimPrefix(prefix, "%"))
	switch {
	case s.allKeys:
		return errAfterAllKeys
	case !found, prefix == "%", strings.Trim(letters, "RW") != "", hasSpace(glob):
		return errSyntax
	}
	i := slices.IndexFunc(s.keys, func(p keyPattern) bool { return p.glob == glob })
	if i < 0 {
		i, s.keys = len(s.keys), append(s.keys, keyPattern{glob: glob})
	}
	if prefix == "" || strings.Contains(letters, "R") {
		s.keys[i].access |= Read
	}
	if prefix == "" || strings.Contains(letters, "W") {
		s.keys[i].access |= Write
	}
	return nil
}

func (s *Selector) addChannels(glob string) error {
	switch {
	case s.allChannels:
		return errAfterAllChannels
	case hasSpace(glob):
		return errSyntax
	}
	s.channels = including(s.channels, glob)
	return nil
}

// Commands returns the rules on commands.
func (s *Selector) Commands() []string { return slices.Clone(s.commands) }

// Keys returns the rules on keys.
func (s *Selector) Keys() []string { return s.keyRules("~") }

// keyRules returns the rules on keys, with the prefix both for patterns with full access.
func (s *Selector) keyRules(both string) (rules []string) {
	if s.allKeys {
		return []string{"~*"}
	}
	for _, p := range s.keys {
		rules = append(rules, [...]string{Read: "%R~", Write: "%W~", Read | Write: both}[p.access]+p.glob)
	}
	return rules
}

// Channels returns the rules on channels.
func (s *Selector) Channels() (rules []string) {
	if s.allChannels {
		return []string{"&*"}
	}
	for _, glob := range s.channels {
		rules = append(rules, "&"+glob)
	}
	return rules
}

// rules returns rules that make this selector; for both see keyRules.
func (s *Selector) rules(both string) []string {
	rules := s.keyRules(both)
	if !s.allChannels {
		rules = append(rules, "resetchannels")
	}
	if rules = append(rules, s.Channels()...); s.limitsDatabases { // earlier releases and Redis do not know alldbs
		rules = append(rules, cmp.Or(s.Databases(), "resetdbs"))
	}
	return append(rules, s.commands...)
}

// spaces separate rules, so no name or pattern may contain one.
const spaces = " \t\n\v\f\r\x00"

func hasSpace(s string) bool { return strings.ContainsAny(s, spaces) }

// including appends the items that the list lacks.
func including(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
