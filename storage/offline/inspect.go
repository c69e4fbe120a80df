package offline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvstore/storage"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
	"kvstore/storage/plural"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

// Look selects what Inspect prints in addition to the summary.
type Look struct {
	// Keys prints the key of every record, and Blocks prints every block of a table.
	Keys, Blocks bool
}

// Inspect prints a table, a log, a manifest, or the current manifest of a directory in readable
// form. It takes no lock: an engine may have the file open, and may be writing to the end of a log.
func Inspect(fsys vfs.FS, path string, look Look, out io.Writer) error {
	info, err := fsys.Stat(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(out)
	i := inspector{fs: fsys, look: look, out: w}
	base := filepath.Base(path)
	switch {
	case info.Dir:
		err = i.directory(path)
	case strings.HasPrefix(base, "MANIFEST-"):
		err = i.manifest(path)
	case filepath.Ext(stem(base)) == ".sst":
		err = i.table(path, info.Size)
	case filepath.Ext(stem(base)) == ".log":
		err = i.log(path, info.Size)
	case base == manifest.CurrentName:
		err = i.directory(filepath.Dir(path))
	default:
		err = fmt.Errorf("%s is not a file that can be inspected: tables (.sst), logs (.log), manifests (MANIFEST-) and directories can", path)
	}
	return errors.Join(err, w.Flush())
}

// stem returns a file name without the number that the quarantine appends to duplicate names.
func stem(base string) string {
	if _, err := strconv.Atoi(strings.TrimPrefix(filepath.Ext(base), ".")); err == nil {
		return strings.TrimSuffix(base, filepath.Ext(base))
	}
	return base
}

type inspector struct {
	fs   vfs.FS
	look Look
	out  *bufio.Writer
}

func (i *inspector) line(format string, args ...any) { fmt.Fprintf(i.out, format+"\n", args...) }

// directory prints the current manifest.
func (i *inspector) directory(path string) error {
	files, err := storage.ListFiles(i.fs, path)
	if err != nil {
		return err
	}
	d := &directory{fs: i.fs, path: path, files: files}
	base := d.manifestName()
	if base == "" {
		return fmt.Errorf("%s holds no store: there is no manifest", path)
	}
	i.line("%s: %s, %s, manifest %s", path, plural.Of(len(files.Tables), "table file"), plural.Of(len(files.Logs), "log"), base)
	return i.manifest(d.name(base))
}

// manifest prints the edits and the resulting state.
func (i *inspector) manifest(path string) error {
	state := manifest.NewState()
	edits := 0
	i.line("manifest %s", filepath.Base(path))
	err := manifest.Each(i.fs, path, func(offset int64, e *manifest.Edit) error {
		edits++
		i.line("  edit %d at offset %d:%s", edits, offset, describeEdit(e))
		return state.Apply(e)
	})
	i.line("state after %s: next file %d, first log %d, operations in tables up to %d", plural.Of(edits, "edit"), state.Next, state.Log, state.Flushed)
	i.levels(state)
	for _, r := range state.Edit().Ranges {
		i.line("  range deletion %d: from %s to %s", r.Seq, Key(r.Lo), Key(r.Hi))
	}
	for _, m := range state.Edit().Marks {
		i.line("  lost up to operation %d: from %s to %s", m.Seq, Key(m.Lo), Key(m.Hi))
	}
	if state.Repaired {
		i.line("  the store was repaired and its node has not started since")
	}
	return err
}

func describeEdit(e *manifest.Edit) string {
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	for _, t := range e.Added {
		add("adds table %d to %s", t.Number, levelName(t.Level))
	}
	for _, n := range e.Removed {
		add("removes table %d", n)
	}
	if len(e.Released) > 0 {
		add("releases values of %s", plural.Of(len(e.Released), "table"))
	}
	for _, r := range e.Ranges {
		add("adds range deletion %d", r.Seq)
	}
	for _, n := range e.Unranged {
		add("removes range deletion %d", n)
	}
	for _, m := range e.Marks {
		add("marks lost range %d", m.ID)
	}
	for _, n := range e.Unmarked {
		add("removes the mark of lost range %d", n)
	}
	if e.Log != 0 {
		add("first log to replay is %d", e.Log)
	}
	if e.Flushed != 0 {
		add("operations flushed up to %d", e.Flushed)
	}
	for _, stream := range slices.Sorted(maps.Keys(e.Applied)) {
		add("stream %d is applied up to %d", stream, e.Applied[stream])
	}
	if e.Tallies != nil {
		add("changes tallies")
	}
	if len(e.Dates) > 0 {
		add("changes the calendar")
	}
	if e.Sums != nil {
		add("changes sums")
	}
	if len(parts) == 0 {
		return " nothing"
	}
	return " " + strings.Join(parts, ", ")
}

// levels prints the tables by level.
func (i *inspector) levels(state *manifest.State) {
	tables := state.Edit().Added
	for level := range manifest.ValueLevel + 1 {
		n, size := 0, int64(0)
		for _, t := range tables {
			if t.Level == level {
				n++
				size += t.Size
			}
		}
		if n == 0 {
			continue
		}
		i.line("  %s: %s, %d bytes", levelName(level), plural.Of(n, "table"), size)
		for _, t := range tables {
			if t.Level == level {
				i.line("    table %d: %d bytes, %s, %s, operations %d to %d, from %s to %s", t.Number, t.Size,
					plural.Of(int(t.Entries), "record"), plural.Of(int(t.Deletes), "deletion"), t.MinSeq, t.MaxSeq, Key(t.Smallest), Key(t.Largest))
			}
		}
	}
}

// log prints the records of a log. With Look.Keys it also prints their operations.
func (i *inspector) log(path string, size int64) error {
	// Without a number in the name it is 0. wal.Salvage then reads with the number in the header,
	// and reports that the two differ.
	number, _ := strconv.ParseUint(strings.TrimSuffix(stem(filepath.Base(path)), ".log"), 10, 64)
	i.line("log %s: %d bytes", filepath.Base(path), size)
	records, ops := 0, uint64(0)
	err := wal.Salvage(i.fs, path, number, func(p *wal.Piece) error {
		if p.Damage != nil {
			i.line("  damaged at offset %d, %d bytes: %s", p.Offset, p.Length, p.Damage.Reason)
			return nil
		}
		n, whole := countOps(p.Record.Payload)
		records, ops = records+1, ops+n
		i.line("  record at offset %d: %d bytes, operations %d to %d, durable up to %d", p.Offset, p.Length, p.Record.First, p.Record.First+n-1, p.Record.Durable)
		if !whole {
			i.line("    its operations do not decode")
		}
		if i.look.Keys {
			i.operations(p.Record.First, p.Record.Payload)
		}
		return nil
	})
	i.line("%s, %s", plural.Of(records, "record"), plural.Of(int(ops), "operation"))
	return err
}

func (i *inspector) operations(seq uint64, payload []byte) {
	for ; len(payload) > 0; seq++ {
		op, rest, ok := wal.NextOp(payload)
		if !ok {
			return
		}
		payload = rest
		switch op.Kind {
		case wal.OpTally:
			i.line("    %d change tallies", seq)
		case wal.OpDeleteRange:
			i.line("    %d delete from %s to %s", seq, Key(op.Key), Key(op.Value))
		case wal.OpDelete, wal.OpDeleteSum:
			i.line("    %d delete %s", seq, Key(op.Key))
		case wal.OpPatch, wal.OpPatchSum:
			i.line("    %d patch %s with %d bytes", seq, Key(op.Key), len(op.Value))
		case wal.OpSet, wal.OpSetSum:
			i.line("    %d set %s = %d bytes", seq, Key(op.Key), len(op.Value))
		default:
			i.line("    %d %s", seq, describeWithStreams(op))
		}
	}
}

// describeWithStreams describes an operation that changes streams, or takes its value from an entry.
func describeWithStreams(op wal.Op) string {
	if op.Kind == wal.OpCutAll {
		return "cut all unapplied entries"
	}
	if s, ok := op.Span(); ok && op.IsSetFrom() {
		return fmt.Sprintf("set %s = %d bytes from offset %d in entry %d of stream %d", Key(op.Key), s.Length, s.Offset, s.Index, s.Stream)
	}
	switch at, ok := op.Position(); {
	case !ok || op.IsSetFrom():
		return "an operation whose stream and index do not decode"
	case op.Kind == wal.OpEntry:
		return fmt.Sprintf("entry %d of stream %d, term %d, %d bytes", at.Index, at.Stream, at.Term, len(op.Value))
	case op.Kind == wal.OpJoin:
		from, _ := op.Pieces()
		return fmt.Sprintf("entry %d of stream %d, term %d, %d bytes from the entries of stream %d", at.Index, at.Stream, at.Term, from.Length, from.Stream)
	case op.Kind == wal.OpCut:
		return fmt.Sprintf("cut stream %d after %d", at.Stream, at.Index)
	case op.Kind == wal.OpRestart:
		return fmt.Sprintf("restart stream %d after %d", at.Stream, at.Index)
	default:
		return fmt.Sprintf("stream %d is applied up to %d", at.Stream, at.Index)
	}
}

// table prints the properties of a table, and its blocks or records if requested.
func (i *inspector) table(path string, size int64) error {
	f, err := i.fs.Open(path)
	if err != nil {
		return err
	}
	r, err := sstable.Open(f, size, sstable.ReaderOptions{Name: path})
	if err != nil {
		return errors.Join(err, f.Close())
	}
	defer r.Close()
	info := r.Info()
	i.line("table %s: %d bytes, %s, %s, operations %d to %d", filepath.Base(path), size, plural.Of(int(info.Entries), "record"),
		plural.Of(int(info.Deletes), "deletion"), info.MinSeq, info.MaxSeq)
	i.line("  from %s", Key(info.Smallest))
	i.line("  to   %s", Key(info.Largest))
	if err := i.blocks(r); err != nil {
		return err
	}
	if i.look.Keys {
		return i.records(r)
	}
	return nil
}

// blocks prints the totals of the blocks. With Look.Blocks it also prints each block.
func (i *inspector) blocks(r *sstable.Reader) error {
	var data, partitions, stored, length, filter, damaged int
	err := r.Blocks(func(b *sstable.BlockInfo) error {
		if b.Kind == "data" {
			data++
		} else {
			partitions++
		}
		stored, length, filter = stored+b.Stored, length+b.Length, filter+b.Filter
		if b.Damage != nil {
			damaged++
			i.line("  %s block at offset %d is damaged: %s", b.Kind, b.Offset, b.Damage.Reason)
		} else if i.look.Blocks {
			i.line("  %s block at offset %d: %d bytes stored, %d of contents (%s), %s, up to %s", b.Kind, b.Offset, b.Stored, b.Length, b.Compression,
				plural.Of(b.Rows, "row"), Key(b.Last))
		}
		return nil
	})
	i.line("  %s, %s, %d bytes stored of %d of contents, %d of filters, %d damaged", plural.Of(data, "data block"), plural.Of(partitions, "partition"), stored, length, filter, damaged)
	return err
}

func (i *inspector) records(r *sstable.Reader) error {
	walk := r.NewSalvage(nil)
	for ok := walk.First(); ok; ok = walk.Next() {
		switch walk.Kind() {
		case entry.KindDelete:
			i.line("  %d delete %s", walk.Seq(), Key(walk.Key()))
		case entry.KindRef:
			ref := values.ParseRef(walk.Value())
			i.line("  %d set %s = %d bytes, first stored in table %d", walk.Seq(), Key(walk.Key()), ref.Length, ref.Origin)
		default:
			i.line("  %d set %s = %d bytes", walk.Seq(), Key(walk.Key()), len(walk.Value()))
		}
	}
	for _, l := range walk.Lost {
		i.line("  cannot be read: from %s to %s: %s", Key(l.Lo), Key(l.Hi), l.Damage.Reason)
	}
	return walk.Close()
}
