package config

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"kvstore/config/textfile"
)

const (
	// envPrefix is the prefix of the environment variables for settings.
	envPrefix = "KVSTORE_"
	// maxFileSize limits the size of a configuration file. A larger file must be a wrong path.
	maxFileSize = 1 << 20
)

// Setting is a key with its value and origin. It is not validated yet.
type Setting struct {
	Key, Value, Origin string
}

// ReadFile reads settings from a TOML file.
func ReadFile(name string) ([]Setting, error) {
	text, err := readText(name)
	if err != nil {
		return nil, err
	}
	return FromTOML(name, text)
}

// readText reads a configuration file without its byte order mark.
func readText(name string) (string, error) {
	info, err := os.Stat(name)
	if err == nil && info.Size() > maxFileSize {
		err = fmt.Errorf("%s is larger than %v", name, ByteSize(maxFileSize))
	}
	var data []byte
	if err == nil {
		data, err = textfile.Read(name)
	}
	if err != nil {
		return "", fmt.Errorf("read the configuration: %w", err)
	}
	return string(data), nil
}

// FromTOML reads settings from the text of a TOML file. name is the file name for errors. It checks
// only the structure: tables of scalars and lists of strings. Load checks the rest.
func FromTOML(name, text string) ([]Setting, error) {
	var doc map[string]any
	if _, err := toml.Decode(text, &doc); err != nil {
		if syntax, ok := errors.AsType[toml.ParseError](err); ok {
			return nil, fmt.Errorf("%s:%d: %s", name, syntax.Position.Line, syntax.Message)
		}
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var settings []Setting
	var mistakes Errors
	for table, content := range doc {
		keys, ok := content.(map[string]any)
		if !ok {
			mistakes = append(mistakes, unknownKey(table, position(name, text, table)))
			continue
		}
		for key, v := range keys {
			key = table + "." + key
			s := Setting{Key: key, Origin: position(name, text, key)}
			if mistake := s.take(v); mistake != nil {
				mistakes = append(mistakes, mistake)
			} else {
				settings = append(settings, s)
			}
		}
	}
	slices.SortFunc(mistakes, func(a, b *Error) int { return strings.Compare(a.Key, b.Key) })
	slices.SortFunc(settings, func(a, b Setting) int { return strings.Compare(a.Key, b.Key) })
	return settings, mistakes.orNil()
}

// take converts a TOML value to the format of a flag, and stores it.
func (s *Setting) take(v any) *Error {
	f, known := lookup(s.Key)
	separator, takesNumbers := "", false
	if known {
		_, takesNumbers = f.at(new(Config)).(databases)
		if separator = separatorOf(f.at(new(Config))); f.isTable() {
			v = pairs(v)
		}
	}
	items, ok := itemsOf(v, takesNumbers)
	switch {
	case !ok && !known:
		return unknownKey(s.Key, s.Origin)
	case !ok:
		return &Error{Key: s.Key, Origin: s.Origin, Problem: "a table or a mixed list instead of a value", Allowed: f.Allowed()}
	case known && separator == "" && len(items) > 1:
		return &Error{Key: s.Key, Origin: s.Origin, Problem: "a list instead of one value", Allowed: f.Allowed()}
	}
	s.Value = strings.Join(items, separator)
	return nil
}

// itemsOf returns the strings of a TOML list, or a scalar as the only item.
func itemsOf(v any, takesNumbers bool) (items []string, ok bool) {
	list, isList := v.([]any)
	if !isList {
		item, ok := scalar(v)
		return []string{item}, ok
	}
	for _, v := range list {
		item, ok := v.(string)
		if takesNumbers {
			item, ok = scalar(v)
		}
		if !ok {
			return nil, false
		}
		items = append(items, item)
	}
	return items, true
}

// isTable reports whether the field is a table of numbers in the file.
func (f Field) isTable() bool {
	_, is := f.at(new(Config)).(perDC)
	return is
}

// pairs converts a table to comma-separated name=value pairs. It returns other values unchanged.
func pairs(v any) any {
	table, ok := v.(map[string]any)
	if !ok {
		return v
	}
	var items []string
	for name, n := range table {
		text, ok := scalar(n)
		if !ok {
			return v
		}
		items = append(items, name+"="+text)
	}
	slices.Sort(items)
	return strings.Join(items, ",")
}

// scalar converts a single TOML value to the format of a flag.
func scalar(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case int64:
		return strconv.FormatInt(v, 10), true
	case float64:
		return strconv.FormatFloat(v, 'g', -1, 64), true
	case bool:
		return strconv.FormatBool(v), true
	case time.Time:
		return v.String(), true
	}
	return "", false
}

// position returns "file:line" of key, or only the file if the line is unknown. The decoder reports
// no positions. So position searches for the common forms: "[section]" followed by "key =", and
// "section.key =".
func position(name, text, key string) string {
	table := ""
	number := 0
	for line := range strings.Lines(text) {
		number++
		line = strings.TrimSpace(line)
		if inner, ok := strings.CutPrefix(line, "["); ok {
			table, _, _ = strings.Cut(inner, "]")
			table = strings.TrimSpace(table) + "."
			continue
		}
		left, _, ok := strings.Cut(line, "=")
		if left = strings.Trim(strings.TrimSpace(left), `"'`); ok && (table+left == key || table == "" && left == key) {
			return name + ":" + strconv.Itoa(number)
		}
	}
	return name
}

// FromEnv reads settings from environ, which has the format of os.Environ. An unknown key in a
// known section is an error. FromEnv ignores variables of unknown sections. It also ignores the
// variables that Kubernetes sets for a service with a name such as kvstore-server. An empty variable
// leaves a setting to the ring or to the profile, if these decide it, because Compose cannot omit a variable.
func FromEnv(environ []string) ([]Setting, error) {
	foreign := regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_.*)?|PORT(_\d+_(TCP|UDP|SCTP)(_.*)?)?)$`)
	var settings []Setting
	var mistakes Errors
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		rest, ok := strings.CutPrefix(name, envPrefix)
		if !ok {
			continue
		}
		section, key, ok := strings.Cut(strings.ToLower(rest), "_")
		if !ok || !isSection(section) || foreign.MatchString(name) {
			continue
		}
		key = section + "." + key
		if _, isRemoved := removedSettings()[key]; value == "" && (isRemoved || followsRing(key)) {
			continue
		}
		if _, known := lookup(key); !known {
			if section != "backup" { // users' scripts had names such as KVSTORE_BACKUP_DIR before the section
				mistakes = append(mistakes, unknownKey(key, name))
			}
			continue
		}
		settings = append(settings, Setting{Key: key, Value: value, Origin: name})
	}
	return settings, mistakes.orNil()
}

func isSection(name string) bool {
	return slices.ContainsFunc(sections(), func(s section) bool { return s.name == name })
}

// MaskArgs returns a command line with the values of secret settings masked.
func MaskArgs(args []string) []string {
	masked := slices.Clone(args)
	for i := range masked {
		if d, n := redisFlag(args[i:]); n > 0 && hasSecret(d.Name) {
			for j := range n {
				masked[i+j] = "********"
			}
			masked[i] = d.Origin
		}
		flag, value, has := strings.Cut(masked[i], "=")
		f, known := lookup(strings.TrimLeft(flag, "-"))
		switch {
		case known && has:
			masked[i] = flag + "=" + f.mask(value)
		case known && i+1 < len(args):
			masked[i+1] = f.mask(args[i+1])
		}
	}
	return masked
}

// FromArgs extracts all flags of the form --section.key=value or --section.key value. It returns
// the other arguments in order, including everything after "--".
func FromArgs(args []string) (settings []Setting, rest []string, err error) {
	var mistakes Errors
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			return settings, append(rest, args[i:]...), mistakes.orNil()
		}
		key, value, has := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(args[i], "-"), "-"), "=")
		if !strings.HasPrefix(args[i], "-") || !strings.Contains(key, ".") {
			rest = append(rest, args[i])
			continue
		}
		f, known := lookup(key)
		if !known {
			mistakes = append(mistakes, unknownKey(key, "flag"))
			continue
		}
		if !has {
			if i++; i == len(args) {
				mistakes = append(mistakes, &Error{Key: key, Origin: "flag", Problem: "no value given", Allowed: f.Allowed()})
				break
			}
			value = args[i]
		}
		settings = append(settings, Setting{Key: key, Value: value, Origin: "--" + key})
	}
	return settings, rest, mistakes.orNil()
}
