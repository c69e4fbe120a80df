package config

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"kvstore/storage/key"
)

// separatorOf returns what stands between the items of a value in a flag, or "" if the value is no list.
func separatorOf(v value) string {
	switch v.(type) {
	case address, addresses, networks, hosts, names, optionalNames, prefixes, perDC, databases:
		return ","
	case userLines:
		return "\n"
	}
	return ""
}

// names is a list of words.
type names struct{ p *[]string }

func (v names) parse(s string) error {
	var list []string
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item == "" || strings.ContainsFunc(item, func(r rune) bool { return r <= ' ' }) {
			return fmt.Errorf("%q is not a name", item)
		}
		list = append(list, item)
	}
	*v.p = list
	return nil
}
func (v names) String() string  { return strings.Join(*v.p, ",") }
func (v names) toml() string    { return tomlList(*v.p) }
func (v names) allowed() string { return "a list of names without spaces" }

// databases is a sorted list of the numbers of databases, or "all", which is stored as nil.
type databases struct{ p *[]int }

func (v databases) parse(s string) error {
	if strings.EqualFold(strings.TrimSpace(s), "all") {
		*v.p = nil
		return nil
	}
	var list []int
	for item := range strings.SplitSeq(s, ",") {
		var number int
		if err := (integer{p: &number, max: key.MaxDatabases - 1}).parse(item); err != nil {
			return fmt.Errorf("%q is %w", item, err)
		}
		list = append(list, number)
	}
	slices.Sort(list)
	*v.p = slices.Compact(list)
	return nil
}

func (v databases) String() string {
	if *v.p == nil {
		return "all"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(*v.p), "[]"), " ", ",")
}
func (v databases) toml() string { return quoted(v.String()) }
func (v databases) allowed() string {
	return fmt.Sprintf("all, or a list of numbers from 0 to %d", key.MaxDatabases-1)
}

// userLines is a line for each user, with the arguments of ACL SETUSER.
type userLines struct{ p *string }

func (v userLines) parse(s string) error {
	for line := range strings.Lines(s) {
		if _, err := SplitWords(line); err != nil {
			return err
		}
	}
	*v.p = s
	return nil
}
func (v userLines) String() string  { return *v.p }
func (v userLines) toml() string    { return quoted(*v.p) }
func (v userLines) allowed() string { return "lines with a name and its rules, or a list of them" }

// permissions is the mode of a file in octal digits. As in Redis, 0 leaves access to the owner.
type permissions struct{ p *fs.FileMode }

func (v permissions) parse(s string) error {
	n, err := strconv.ParseUint(s, 8, 9)
	if err != nil {
		return errors.New("not a mode")
	}
	if *v.p = fs.FileMode(n); n == 0 {
		*v.p = 0o700
	}
	return nil
}
func (v permissions) String() string  { return strconv.FormatUint(uint64(*v.p), 8) }
func (v permissions) toml() string    { return quoted(v.String()) }
func (v permissions) allowed() string { return "three octal digits" }

// prefixes is a list of beginnings of keys.
type prefixes names

func (v prefixes) parse(s string) error {
	if strings.TrimSpace(s) == "" {
		*v.p = nil
		return nil
	}
	if strings.HasSuffix(s, "*") || strings.Contains(s, "*,") {
		return errors.New("a prefix is no pattern, so leave out the *")
	}
	return names(v).parse(s)
}
func (v prefixes) String() string  { return names(v).String() }
func (v prefixes) toml() string    { return names(v).toml() }
func (v prefixes) allowed() string { return "a list of texts without spaces and commas" }

// optionalNames is a list of words that may be empty.
type optionalNames struct{ names }

func (v optionalNames) parse(s string) error {
	if strings.TrimSpace(s) == "" {
		*v.p = nil
		return nil
	}
	return v.names.parse(s)
}
