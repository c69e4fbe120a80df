package migrate

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvstore/config/textfile"
	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// input is the files of an import: a snapshot, logs of commands, or both.
type input struct {
	base  *snapshot
	logs  []logFile
	files []*os.File
	size  int64

	census
	takes     abilities
	leftFirst leftOut // before the first command
	commands  int64
	flushes   bool
	dropped   string // describes an unfinished end
}

// logFile is the part of a file that has commands.
type logFile struct {
	file       *os.File
	from, size int64
}

func openInput(path string) (_ *input, err error) {
	in := &input{census: census{refused: refusals{}, losses: losses{}}, leftFirst: leftOut{}}
	names, err := filesOf(path)
	for i := 0; i < len(names) && err == nil; i++ {
		err = in.open(names[i], len(names) == 1)
	}
	if err != nil {
		in.close()
	}
	return in, err
}

func (in *input) open(name string, alone bool) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	in.files = append(in.files, f)
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var first [1]byte
	_, _ = f.ReadAt(first[:], 0) // stays 0 in an empty file
	switch {
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file; the import reads it several times", name)
	case len(in.files) == 1 && rdb.IsFile(f):
		in.base = &snapshot{name, f, info.Size(), Selection{}, limits{}}
	case alone && first[0] != '*' && first[0] != '#':
		return fmt.Errorf("%s: at offset 0: neither an RDB file nor an append-only file", name)
	}
	in.logs, in.size = append(in.logs, logFile{f, 0, info.Size()}), in.size+info.Size()
	return nil
}

func (in *input) close() {
	for _, f := range in.files {
		f.Close()
	}
}

// filesOf returns the files that a path means, in their order.
func filesOf(path string) ([]string, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.IsDir() && strings.HasSuffix(path, ".manifest"):
		return readManifest(path)
	case !info.IsDir():
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		return !strings.HasSuffix(e.Name(), ".manifest") || strings.HasPrefix(e.Name(), "temp-")
	})
	if err == nil && len(entries) != 1 {
		err = fmt.Errorf("%s has %d manifests of append-only files; name one, or appendonlydir, or a file such as dump.rdb", path, len(entries))
	}
	if err != nil {
		return nil, err
	}
	return readManifest(filepath.Join(path, entries[0].Name()))
}

func readManifest(path string) ([]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	names, err := parseManifest(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for i, name := range names {
		names[i] = filepath.Join(filepath.Dir(path), name)
	}
	return names, nil
}

// parseManifest reads lines such as "file appendonly.aof.1.incr.aof seq 1 type i".
func parseManifest(from io.Reader) (names []string, err error) {
	lines := bufio.NewScanner(from)
	for number := 1; lines.Scan(); number++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || line[0] == '#' {
			continue
		}
		rest, ok := strings.CutPrefix(line, "file ")
		name, _, _ := strings.Cut(rest, " ")
		if quoted, err := strconv.QuotedPrefix(rest); err == nil {
			name = quoted
		}
		_, kind, _ := strings.Cut(rest[len(name):], " type ")
		if plain, err := strconv.Unquote(name); err == nil {
			name = plain
		}
		switch kind, _, _ = strings.Cut(kind, " "); {
		case !ok || name != filepath.Base(name) || kind != "b" && kind != "i" && kind != "h":
			return nil, fmt.Errorf("line %d names no file of this directory with its type", number)
		case kind == "b":
			names = slices.Insert(names, 0, name)
		case kind == "i":
			names = append(names, name)
		}
	}
	if lines.Err() == nil && len(names) == 0 {
		return nil, errors.New("it names no file")
	}
	return names, lines.Err()
}

// count reads all files. t may be nil.
func (in *input) count(t *target, bar *bar) error {
	if t != nil {
		in.takes.has, in.takes.limits = t.abilities().has, t.limits
	}
	if in.base != nil {
		in.base.selection, in.base.limits = in.takes.selection, in.takes.limits
		if err := in.base.count(&in.census, bar, func(k key, why error) { in.leftFirst[k] = why }); err != nil {
			return err
		}
		in.logs[0].from = in.end
	}
	in.refuseLibraries(t)
	left, allFit := maps.Clone(in.leftFirst), true
	err := in.eachUnit(bar, func(unit []command) error {
		for _, c := range unit {
			if in.commands++; c.reach == functions && in.takes.selection.isOne {
				c.refused = cmp.Or(c.refused, in.followLibraries(c))
			}
			in.losses.follow(c)
			allFit = allFit && c.refused == nil
			in.flushes = in.flushes || c.reach == flushes
			if c.refused != nil && len(c.keys) == 0 && c.reach != flushes {
				in.refused.add(c.refused, key{c.db, c.name})
			}
		}
		left.filter(unit, in.takes.limits)
		return nil
	})
	if allFit {
		in.takes.parse = nil // the later passes need not parse again
	}
	for _, k := range slices.SortedFunc(maps.Keys(left), compareKeys) {
		in.refused.add(left[k], k)
		delete(in.losses, k)
	}
	return err
}

// eachUnit reads the logs. Like Redis, it drops an unfinished end of the last one.
func (in *input) eachUnit(bar *bar, fn func([]command) error) error {
	before := int64(0)
	for i, f := range in.logs {
		log := newLog(client.Reader{From: io.NewSectionReader(f.file, f.from, f.size-f.from), Offset: f.from}, 0, in.takes)
		unit, err := log.next()
		for n := 0; err == nil; n++ {
			if err := fn(unit); err != nil {
				return err
			}
			if n%batchKeys == 0 {
				bar.set(before + log.Offset)
			}
			unit, err = log.next()
		}
		switch before += f.size; {
		case !errors.Is(err, io.EOF):
			return fmt.Errorf("%s: at offset %d: %w", f.file.Name(), log.Offset, err)
		case !log.open && log.Buffered() == 0:
		case i < len(in.logs)-1:
			return fmt.Errorf("%s: at offset %d: %w", f.file.Name(), log.boundary, rdb.ErrCut)
		default:
			in.dropped = fmt.Sprintf("%s: at offset %d: dropped an unfinished last command or transaction of %s",
				f.file.Name(), log.boundary, counted(f.size-log.boundary, "byte"))
		}
	}
	return nil
}

func (in *input) print(out io.Writer) {
	if in.base != nil {
		in.census.print(out)
	}
	if len(in.keys[sloppyDatabase]) > 0 {
		fmt.Fprintf(out, "database %d is sloppy with every profile of kvstore; --db %[1]d:N gives its keys another one\n", sloppyDatabase)
	}
	if in.commands > 0 || in.base == nil {
		fmt.Fprintf(out, "%s to replay\n", counted(in.commands, "command"))
	}
	if in.dropped != "" {
		fmt.Fprintln(out, in.dropped)
	}
}
