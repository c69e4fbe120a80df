package config

import (
	"errors"
	"strings"
)

// eventLetters is a set of keyspace events in the notation of Redis's notify-keyspace-events.
type eventLetters struct{ p *string }

const (
	classLetters = "g$lshzxetd" // together they are written as A
	otherLetters = "nKEm"
)

// parse stores each letter once, in a fixed order.
func (v eventLetters) parse(s string) error {
	s = strings.ReplaceAll(s, "A", classLetters)
	if strings.Trim(s, classLetters+otherLetters) != "" {
		return errors.New("contains an unknown letter")
	}
	ordered := strings.Map(func(letter rune) rune {
		if strings.ContainsRune(s, letter) {
			return letter
		}
		return -1
	}, classLetters+otherLetters)
	*v.p = strings.Replace(ordered, classLetters, "A", 1)
	return nil
}
func (v eventLetters) String() string  { return *v.p }
func (v eventLetters) toml() string    { return quoted(*v.p) }
func (v eventLetters) allowed() string { return "any of the letters A" + classLetters + otherLetters }
