package config

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Directive is a line of a redis.conf, or a flag of redis-server.
type Directive struct {
	Name   string // in lower case
	Args   []string
	Origin string
}

// maxIncludes bounds the files that one configuration includes, and so ends a cycle.
const maxIncludes = 200

// IsRedisFile reports whether a file has the format of a redis.conf: its first directive is no TOML.
func IsRedisFile(name string) bool {
	text, _ := readText(name) // the reader of either format reports the error
	for line := range linesOf(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			first, rest, _ := strings.Cut(strings.ReplaceAll(line, "\t", " "), " ")
			return !strings.ContainsAny(first, `[=."'`) && !strings.HasPrefix(strings.TrimSpace(rest), "=") && !strings.HasSuffix(name, ".toml")
		}
	}
	return false
}

// linesOf also ends a line at a lone carriage return. Otherwise a comment could hide a requirepass behind it.
func linesOf(text string) iter.Seq[string] {
	return strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text))
}

// ReadRedis returns the directives of a redis.conf and of flags, with those of the files that they include.
// name may be empty.
func ReadRedis(name string, flags []Directive) ([]Directive, error) {
	r := &redisReader{}
	if name != "" {
		if err := r.read(name); err != nil {
			return nil, err
		}
	}
	for _, d := range flags {
		if err := r.add(d, "."); err != nil {
			return nil, err
		}
	}
	return r.all, nil
}

type redisReader struct {
	all   []Directive
	dir   string // Redis works in the directory of the last dir
	files int
}

func (r *redisReader) read(name string) error {
	text, err := readText(name)
	if err != nil {
		return err
	}
	number := 0
	for line := range linesOf(text) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		origin := name + ":" + strconv.Itoa(number)
		words, err := SplitWords(line)
		if err != nil {
			return fmt.Errorf("%s: %w", origin, err)
		}
		if err := r.add(Directive{strings.ToLower(words[0]), words[1:], origin}, filepath.Dir(name)); err != nil {
			return err
		}
	}
	return nil
}

// add adds a directive of a file in the directory beside.
func (r *redisReader) add(d Directive, beside string) error {
	if d.Name == "dir" && len(d.Args) == 1 {
		r.dir = within(r.dir, d.Args[0])
		d.Args = []string{r.dir}
	}
	if d.Name != "include" {
		r.all = append(r.all, d)
		return nil
	}
	if len(d.Args) != 1 {
		return fmt.Errorf("%s: include takes one path", d.Origin)
	}
	var names []string
	for _, dir := range []string{r.dir, beside} {
		if len(names) == 0 {
			names, _ = filepath.Glob(within(dir, d.Args[0])) // a wrong pattern names no file
		}
	}
	if len(names) == 0 && !strings.ContainsAny(d.Args[0], "*?") {
		names = []string{within(r.dir, d.Args[0])}
	}
	for _, name := range names {
		if r.files++; r.files > maxIncludes {
			return fmt.Errorf("%s: more than %d files are included; do they include each other?", d.Origin, maxIncludes)
		}
		if err := r.read(name); err != nil {
			if p, missing := errors.AsType[*os.PathError](err); missing {
				return fmt.Errorf("%s: include %s: %w", d.Origin, name, p.Err)
			}
			return err
		}
	}
	return nil
}

// within returns a path that is relative to a directory.
func within(dir, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(cmp.Or(dir, "."), path)
}

var errQuotes = errors.New("a quote is not closed, or text follows it without a space")

// SplitWords splits a line as Redis does. Double quotes take escapes such as \n and \x41, single quotes only \'.
func SplitWords(line string) (words []string, err error) {
	const space = " \t\r\n\v\f"
	for line = strings.TrimLeft(line, space); line != ""; line = strings.TrimLeft(line, space) {
		end := strings.IndexAny(line+" ", space+`"'`)
		word, rest := line[:end], line[end:]
		if rest != "" && (rest[0] == '"' || rest[0] == '\'') {
			var inner string
			if inner, rest, err = unquote(rest); err != nil || rest != "" && !strings.ContainsRune(space, rune(rest[0])) {
				return nil, errQuotes
			}
			word += inner
		}
		words, line = append(words, word), rest
	}
	return words, nil
}

func unquote(s string) (inner, rest string, err error) {
	var b []byte
	for quote, i := s[0], 1; i < len(s); i++ {
		c := s[i]
		switch escapes := c == '\\' && i+1 < len(s) && (quote == '"' || s[i+1] == '\''); {
		case c == quote:
			return string(b), s[i+1:], nil
		case escapes:
			i++
			if n, err := strconv.ParseUint(s[i+1:min(i+3, len(s))], 16, 8); s[i] == 'x' && i+2 < len(s) && err == nil {
				c, i = byte(n), i+2
			} else if at := strings.IndexByte("nrtba", s[i]); at >= 0 {
				c = "\n\r\t\b\a"[at]
			} else {
				c = s[i]
			}
		}
		b = append(b, c)
	}
	return "", "", errQuotes
}

// joinWords is the inverse of SplitWords.
func joinWords(words []string) string {
	words = slices.Clone(words)
	for i, word := range words {
		var b strings.Builder
		for _, c := range []byte(word) {
			if c <= ' ' || c >= 0x7f || c == '"' || c == '\'' || c == '\\' {
				fmt.Fprintf(&b, `\x%02x`, c)
			} else {
				b.WriteByte(c)
			}
		}
		if b.String() != word || word == "" {
			words[i] = `"` + b.String() + `"`
		}
	}
	return strings.Join(words, " ")
}

// RedisFlags extracts the flags of redis-server, --name value..., and returns the other arguments.
func RedisFlags(args []string) (flags []Directive, rest []string) {
	for i := 0; i < len(args); i++ {
		d, n := redisFlag(args[i:])
		if n > 0 {
			flags, i = append(flags, d), i+n-1
			continue
		}
		rest = append(rest, args[i])
		if name := strings.TrimLeft(args[i], "-"); name != args[i] && i+1 < len(args) && !strings.Contains(name, "=") && strings.Contains(name, ".") {
			i++ // the value of a setting
			rest = append(rest, args[i])
		}
	}
	return flags, rest
}

// redisFlag reads the flag at the start of args, and returns the number of arguments that it takes, or 0.
func redisFlag(args []string) (d Directive, n int) {
	flag, isFlag := strings.CutPrefix(args[0], "--")
	end := strings.IndexAny(flag+" ", " =")
	if d.Name = strings.ToLower(flag[:end]); !isFlag || !isDirective(d.Name) {
		return d, 0
	}
	d.Origin, n = "--"+d.Name, 1
	switch inline := flag[end:]; {
	case strings.HasPrefix(inline, "="):
		d.Args = []string{inline[1:]}
	case inline != "":
		d.Args, _ = SplitWords(inline) // without arguments the directive is refused
	case len(args) > 1 && d.Name == "requirepass": // it may begin with two dashes
		d.Args, n = []string{args[1]}, 2
	}
	for ; n < len(args) && !strings.HasPrefix(args[n], "--"); n++ {
		d.Args = append(d.Args, args[n])
	}
	if len(d.Args) == 1 && slices.Contains([]string{"bind", "user", "replicaof", "slaveof", "rename-command"}, d.Name) {
		d.Args, _ = SplitWords(d.Args[0]) // as above
	}
	return d, n
}
