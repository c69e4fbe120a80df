package acl

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// LimitsDatabases reports whether the selector lacks the rule alldbs.
func (s *Selector) LimitsDatabases() bool { return s.limitsDatabases }

// AllowsDatabase reports whether the database with a number may be used.
func (s *Selector) AllowsDatabase(number int) bool {
	return !s.limitsDatabases || slices.Contains(s.databases, number)
}

// setDatabases applies the rule db= with a list of numbers, which replaces the present ones.
func (s *Selector) setDatabases(list string) error {
	var numbers []int
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseInt(word, 10, 32)
		if errors.Is(err, strconv.ErrSyntax) {
			return errSyntax
		} else if err != nil || n < 0 {
			return errDatabase
		}
		numbers = append(numbers, int(n))
	}
	slices.Sort(numbers)
	s.databases, s.limitsDatabases = slices.Compact(numbers), true
	return nil
}

// Databases returns the rule db= or alldbs, and "" if no database is allowed.
func (s *Selector) Databases() string {
	if !s.limitsDatabases {
		return "alldbs"
	}
	var rule []byte
	before := "db="
	for _, n := range s.databases {
		rule, before = strconv.AppendInt(append(rule, before...), int64(n), 10), ","
	}
	return string(rule)
}

// LimitsDatabases reports whether any selector does.
func (u *User) LimitsDatabases() bool {
	return slices.ContainsFunc(u.Selectors, func(s Selector) bool { return s.limitsDatabases })
}
