package command

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path/filepath"

	"github.com/tidwall/redcon"

	"kvstore/resp"
	"kvstore/server/dumpfile"
	"kvstore/server/rdb"
)

// saveCommands returns the commands about files. dump.rdb is for other programs, and a node never reads it.
func saveCommands() []*Command {
	const flags, ofAllData = Admin | NoScript | NoAsyncLoading, "O(N) in the size of the data"
	return []*Command{
		{
			Name: "lastsave", Arity: 1, Flags: Loading | Stale | Fast, Since: "1.0.0", Categories: CatAdmin | CatDangerous,
			Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
			Summary: "Returns when this node has last written its `dump.rdb`, or when it has started if it has no such file.",
			Local:   func(c *Ctx) { c.Int(c.Env.lastSave(c.Env.dumpStatus())) },
		},
		{
			Name: "save", Arity: 1, Flags: flags | NoMulti, Since: "1.0.0", Complexity: ofAllData,
			Summary: "Writes what `SYNC` sends to `dump.rdb` at this node. The node keeps serving meanwhile.",
			Wait:    runSave,
		},
		{
			Name: "bgsave", Arity: -1, Flags: flags, Since: "1.0.0", Complexity: ofAllData,
			Summary: "Begins `SAVE`. `LASTSAVE` and `INFO persistence` tell its outcome.",
			Args:    []Arg{tokenArg("schedule", "SCHEDULE").since("3.2.2").optional()}, Wait: runBackgroundSave,
		},
		{
			Name: "bgrewriteaof", Arity: 1, Flags: flags, Since: "1.0.0", Complexity: ofAllData,
			Summary: "Begins to erase deleted, overwritten, expired and flushed values from the files of the nodes within `server.scope`. " +
				"No earlier flush can be undone afterwards. It replies once the disk of this node has all that the node has stored.",
			Wait: runRewrite,
		},
	}
}

var errNoDumpFile = errors.New("this server has no directory for a dump")

func runSave(ctx context.Context, c *Ctx) {
	outcome, err := c.beginSave(ctx)
	if c.Err = err; err != nil {
		return
	}
	select {
	case c.Err = <-outcome:
		c.OK()
	case <-ctx.Done():
		c.Err = ctx.Err()
	}
}

func runBackgroundSave(ctx context.Context, c *Ctx) {
	if len(c.Args) > 2 || len(c.Args) == 2 && !equalFold(c.Args[1], "schedule") {
		c.Error(resp.ErrTextSyntax)
		return
	}
	_, c.Err = c.beginSave(ctx)
	c.Out = redcon.AppendString(c.Out, "Background saving started")
}

// beginSave returns once the content of the file is fixed.
func (c *Ctx) beginSave(ctx context.Context) (outcome <-chan error, _ error) {
	if c.Env.Dump == nil {
		return nil, errNoDumpFile
	}
	return c.Env.Dump.Save(func() (dumpfile.Content, error) {
		file, err := newExportFile(ctx, c, rdb.Redis)
		return file.writeDump, err
	})
}

// writeDump is a dumpfile.Content.
func (f *exportFile) writeDump(ctx context.Context, w io.Writer) error {
	defer f.close()
	f.send = func(part []byte) error {
		_, err := w.Write(part)
		return cmp.Or(err, ctx.Err())
	}
	end, err := f.write(ctx, dumpfile.Mark)
	if err != nil {
		return err
	}
	return f.send(end)
}

func (e *Env) dumpStatus() dumpfile.Status {
	if e.Dump == nil {
		return dumpfile.Status{}
	}
	return e.Dump.Status()
}

// dumpPath returns where SAVE writes.
func (e *Env) dumpPath() string {
	if e.Dump == nil {
		return filepath.Join(e.Info.Dir, "dump.rdb")
	}
	return e.Dump.Path()
}

// lastSave returns a Unix second. Tools wait after BGSAVE until it changes.
func (e *Env) lastSave(s dumpfile.Status) int64 { return cmp.Or(s.Saved, e.Info.Started).Unix() }

// infoDump writes the lines of INFO persistence about the file.
func infoDump(e *Env, w *infoWriter) {
	s := e.dumpStatus()
	took, running := infoSeconds(s.Took, s.Began)
	w.number("rdb_changes_since_last_save", int64(s.Changes))
	w.flag("rdb_bgsave_in_progress", running >= 0)
	w.number("rdb_last_save_time", e.lastSave(s))
	w.either("rdb_last_bgsave_status", s.Failure == nil, "ok", "err")
	w.number("rdb_last_bgsave_time_sec", took)
	w.number("rdb_current_bgsave_time_sec", running)
	w.number("rdb_saves", int64(s.Saves))
}
