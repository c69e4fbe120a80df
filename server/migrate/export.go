package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"kvstore/resp/client"
	"kvstore/server/rdb"
	storagekey "kvstore/storage/key"
	"kvstore/storage/vfs"
)

// Export writes the keys of a cluster to an RDB file. The file gets its name only once it is whole, and Export then
// syncs that name.
func Export(ctx context.Context, from client.Address, path string, selection Selection, forValkey bool, out Output) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file; name the file to write, such as dump.rdb", path)
	}
	t, err := openTarget(ctx, from, Selection{})
	if err != nil {
		return err
	}
	f, err := createPart(path)
	if err != nil {
		return err
	}
	defer discard(f)
	s := t.session(ctx)
	defer s.close()
	var size int64
	for attempt := 1; ; attempt++ {
		const attempts = 3
		bar := out.bar("writing", 0)
		err = bar.end(s.once(func(c *client.Conn) error { return download(c, f, forValkey, bar) }))
		if size = bar.done; err == nil || !passes(err) || attempt == attempts || sleep(ctx, t.settle) != nil {
			break
		}
		fmt.Fprintf(out.Progress, "beginning again: %v\n", err)
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("the node has closed the connection; its log says why")
	}
	if err != nil {
		return fmt.Errorf("export from %s: %w", from, cmp.Or(context.Cause(ctx), err))
	}
	if selection.isOne { // a node sends only whole snapshots
		whole := f
		if f, err = createPart(path); err != nil {
			return err
		}
		defer discard(f)
		if size, err = rdb.CopyDatabase(f, whole, size, selection.from, selection.to); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	var c census
	bar := out.bar("checking", size)
	if err := bar.end(snapshot{name: path, file: f, size: size}.count(&c, bar, func(key, error) {})); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	c.print(out.Text)
	if needed := c.databasesBelow(len(c.keys)); needed > storagekey.FirstDatabases {
		fmt.Fprintf(out.Text, "a Redis needs \"databases %d\" or more to load the file\n", needed)
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return syncName(path, out.Text)
}

// syncName puts the name of a file on the disk. It only warns of a directory that cannot be synced at all, because the
// user may not read it, or its file system lacks that call.
func syncName(path string, warnings io.Writer) error {
	err := vfs.OS{}.SyncDir(filepath.Dir(path))
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		fmt.Fprintf(warnings, "warning: %s is complete, but a loss of power in the next moments can lose it: %v\n", path, err)
		return nil
	}
	return err
}

// createPart creates a file that may get a path later.
func createPart(path string) (*os.File, error) {
	return os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.part")
}

// discard closes a file of createPart, and deletes it unless it has got its path.
func discard(part *os.File) {
	part.Close()
	os.Remove(part.Name())
}

// download replaces the content of a file by what redis-cli --rdb would get.
func download(c *client.Conn, f *os.File, forValkey bool, bar *bar) error {
	var commands client.Commands
	commands.Begin("REPLCONF", 2).Word("capa").Word("eof").Begin("REPLCONF", 2).Word("rdb-only").Int(1)
	if forValkey {
		commands.Begin("REPLCONF", 2).Word("capa").Word("valkey")
	}
	if err := cmp.Or(f.Truncate(0), run(c, &commands), c.Send("SYNC")); err != nil {
		return err
	}
	return c.Snapshot(io.MultiWriter(io.NewOffsetWriter(f, 0), bar))
}
