package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"kvstore/server/rdb"
	storagekey "kvstore/storage/key"
)

// maxKey is the length of the longest key that kvstore takes.
const maxKey = 64 << 10

var (
	errLibraries = errors.New("libraries of functions")
	errNameTaken = errors.New("libraries whose names the target has with other code, which --db leaves alone")
	errLongKey   = errors.New("keys longer than 64 KiB")
	errLongValue = errors.New("strings or elements too large for server.memory_budget or server.max_value")
)

// inspection is what the elements of a key have shown.
type inspection struct {
	longest       int
	refused, loss error
}

func (in *inspection) look(e rdb.Element) {
	in.longest, in.refused = max(in.longest, len(e.Text), len(e.Value)), e.Refusal
	if in.loss == nil {
		in.loss = lossOf(e)
	}
}

// refusal returns why a target cannot hold a key, or nil.
func (in inspection) refusal(r rdb.Record, l limits) error {
	switch {
	case !l.hasDatabase(int(min(r.DB, math.MaxInt32))):
		return l.refuseDatabase()
	case len(r.Key) > maxKey:
		return errLongKey
	case l.maxValue > 0 && max(in.longest, len(r.Key)) > l.maxValue:
		return errLongValue
	}
	return in.refused
}

// isRefusal reports whether an error of rdb.Decode is about a value that is well formed.
func isRefusal(err error) bool {
	return err != nil && !errors.Is(err, rdb.ErrFormat) && !errors.Is(err, rdb.ErrChecksum) && !errors.Is(err, rdb.ErrTooLarge)
}

// examples counts things, and keeps the first few.
type examples struct {
	n     int64
	first []string
}

func (e *examples) add(what fmt.Stringer) {
	const few = 5
	if e.n++; len(e.first) < few {
		e.first = append(e.first, what.String())
	}
}

func (e *examples) String() string {
	if e.n > int64(len(e.first)) {
		return strings.Join(e.first, ", ") + ", …"
	}
	return strings.Join(e.first, ", ")
}

// mostReasons bounds the reasons of refusals, because an error of the target can quote a key.
const mostReasons = 50

// refusals is what kvstore cannot take, by reason.
type refusals map[string]*examples

func (r refusals) add(why error, what fmt.Stringer) {
	reason := why.Error()
	if r[reason] == nil && len(r) >= mostReasons {
		reason = "other reasons"
	}
	if r[reason] == nil {
		r[reason] = new(examples)
	}
	r[reason].add(what)
}

// addUnit adds a unit that the target has answered with an error.
func (r refusals) addUnit(unit []command, err error) {
	name := strings.ToUpper(unit[0].name)
	if len(unit) > 1 {
		name = "a transaction"
	}
	r.add(fmt.Errorf("%s: %w", name, err), unit[0].subject())
}

func (r refusals) String() string {
	var b strings.Builder
	for _, why := range slices.Sorted(maps.Keys(r)) {
		fmt.Fprintf(&b, "  %s (%d): %s\n", why, r[why].n, r[why])
	}
	return b.String()
}

// check returns the refusals as an error. With skip it prints them instead.
func (r refusals) check(out io.Writer, skip bool) error {
	switch {
	case len(r) == 0:
	case skip:
		fmt.Fprintf(out, "left out:\n%s", r)
	default:
		return fmt.Errorf("kvstore cannot take these; --skip leaves them out:\n%s", r)
	}
	return nil
}

// library is the code of a library of functions.
type library string

// String returns the first line, which has the name.
func (l library) String() string {
	first, _, _ := strings.Cut(string(l), "\n")
	return fmt.Sprintf("%.80q", first)
}

// name returns the name in the first line.
func (l library) name() string {
	first, _, _ := strings.Cut(string(l), "\n")
	for word := range strings.FieldsSeq(first) {
		if option, value, _ := strings.Cut(word, "="); strings.EqualFold(option, "name") {
			return strings.Trim(value, `"'`)
		}
	}
	return ""
}

// loadLibrary returns the command that loads a library.
func loadLibrary(l library) []string { return []string{"FUNCTION", "LOAD", "REPLACE", string(l)} }

// census is what a file holds.
type census struct {
	keys      [storagekey.MaxDatabases]map[rdb.Type]int64
	total     int64
	expiring  int64
	libraries []library
	refused   refusals
	losses    losses
	end       int64 // the offset behind the checksum
}

// snapshot is an RDB file.
type snapshot struct {
	name      string
	file      io.ReaderAt
	size      int64
	selection Selection
	limits    // of the target
}

// scanAdvice names the way that needs no snapshot, and no encoding that package rdb knows.
const scanAdvice = "kvstore knows the encodings of " + rdb.Known + "; kvstore move --scan also copies others from a running server, whose writers must be stopped"

func (s snapshot) explain(err error) error {
	if errors.Is(err, rdb.ErrUnknown) || errors.Is(err, rdb.ErrFormat) {
		return fmt.Errorf("%s: %w\n%s", s.name, err, scanAdvice)
	}
	return fmt.Errorf("%s: %w", s.name, err)
}

// count reads the whole file, and writes nothing. It calls refused for each key that kvstore cannot take.
func (s snapshot) count(c *census, bar *bar, refused func(key, error)) error {
	f, err := rdb.Open(s.file, s.size)
	var seen inspection
	look := seen.look
	for n := 0; err == nil; n++ {
		var r rdb.Record
		if r, err = f.Next(); err != nil {
			break
		}
		if r.Library != nil {
			c.libraries = append(c.libraries, library(r.Library))
			continue
		}
		if !s.selection.takes(&r) {
			continue
		}
		seen = inspection{}
		err = f.Elements(look)
		if why := seen.refusal(r, s.limits); why != nil {
			refused(key{int(r.DB), string(r.Key)}, why)
			continue
		}
		if seen.loss != nil {
			c.losses[key{int(r.DB), string(r.Key)}] = seen.loss
		}
		if c.keys[r.DB] == nil {
			c.keys[r.DB] = map[rdb.Type]int64{}
		}
		c.keys[r.DB][r.Type]++
		if c.total++; r.Deadline != 0 {
			c.expiring++
		}
		if n%batchKeys == 0 {
			bar.set(f.Offset())
		}
	}
	if err != io.EOF { // a read that fails with io.EOF is wrapped
		return s.explain(err)
	}
	c.end = f.Offset()
	return nil
}

// refuseLibraries refuses the libraries if the target has no functions.
func (c *census) refuseLibraries(t *target) {
	if t != nil && !t.commands["function|load"] {
		for _, l := range c.libraries {
			c.refused.add(errLibraries, l)
		}
		c.libraries = nil
	}
}

func (c *census) print(out io.Writer) {
	kinds := []rdb.Type{rdb.String, rdb.Hash, rdb.List, rdb.Set, rdb.SortedSet, rdb.Stream}
	for _, keys := range c.keys { // other types get a column where they occur
		for _, kind := range slices.Sorted(maps.Keys(keys)) {
			if !slices.Contains(kinds, kind) {
				kinds = append(kinds, kind)
			}
		}
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "database\t")
	for _, kind := range kinds {
		fmt.Fprintf(table, "%s\t", cmp.Or(collections[kind].name, wholeTypes[kind].name))
	}
	for db, keys := range c.keys {
		if len(keys) > 0 {
			fmt.Fprintf(table, "\n%d\t", db)
			for _, kind := range kinds {
				fmt.Fprintf(table, "%d\t", keys[kind])
			}
		}
	}
	fmt.Fprintln(table)
	_ = table.Flush() // the next line fails too
	fmt.Fprintf(out, "%s, %d with a TTL; libraries of functions: %d\n", counted(c.total, "key"), c.expiring, len(c.libraries))
	if needed := c.databasesBelow(sloppyDatabase); needed > storagekey.FirstDatabases {
		fmt.Fprintf(out, "kvstore needs server.databases = %d or more for them\n", needed)
	}
}

// databasesBelow returns how many databases a server needs for the keys below some database.
func (c *census) databasesBelow(end int) int {
	for end > 0 && len(c.keys[end-1]) == 0 {
		end--
	}
	return end
}

func counted(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
