package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvstore/resp/client"
)

// ImportOptions are the arguments of Import.
type ImportOptions struct {
	Path      string          // an RDB file, an append-only file, or a directory of these
	To        *client.Address // nil only with Check
	Check     bool            // read, and write nothing
	Replace   bool            // the target may have keys
	Skip      bool            // leave out what kvstore cannot take
	Accept    []string        // names of gaps
	Databases Selection
	// Has reports whether this program has a command. It stands for the target if To is nil.
	Has func(command string) bool
	// Parse returns the error with which this program refuses the arguments of a call, or nil.
	Parse func(args [][]byte) error
	Output
}

// Import loads the files of a Redis. It reads them completely before its first write.
func Import(ctx context.Context, o ImportOptions) (err error) {
	began := time.Now()
	in, err := openInput(o.Path)
	if err != nil {
		return err
	}
	defer in.close()
	in.takes = abilities{has: o.Has, selection: o.Databases, parse: o.Parse}
	var t *target
	if o.To != nil {
		if t, err = openTarget(ctx, *o.To, o.Databases.atDestination()); err != nil {
			return err
		}
		t.finishes = true
		t.warnOfEviction(o.Text)
	}
	bar := o.bar("checking", in.size)
	if err := bar.end(in.count(t, bar)); err != nil {
		return err
	}
	in.print(o.Text)
	s := t.session(ctx)
	defer s.close()
	var additions [][]string
	if t != nil && o.Databases.isOne {
		if additions, err = in.takeLibraries(s); err != nil {
			return err
		}
	}
	warnings, unaccepted := in.losses.findings("kvstore").judge(o.Accept)
	fmt.Fprint(o.Text, warnings)
	if err := errors.Join(in.refused.check(o.Text, o.Skip), unaccepted); err != nil || o.Check {
		return err
	}
	empty, err := s.requireEmpty(o.Replace, "the file's keys overwrite those with the same names, and the others stay")
	if err == nil {
		err = s.doAll(additions)
	}
	switch {
	case err != nil:
		return err
	case in.commands > 0:
		err = in.replay(s, empty, o.Output)
	default:
		err = in.loadAndCompare(s, o.Output)
	}
	if err != nil {
		return fmt.Errorf("%w\nthe import is incomplete, and kvstore keeps what it has got; to repeat it, add --replace", err)
	}
	fmt.Fprintf(o.Text, "imported in %.1f s\n", time.Since(began).Seconds())
	return nil
}

func (in *input) loadAndCompare(s *session, out Output) error {
	if in.base == nil {
		return nil
	}
	bar := out.bar("writing", in.total)
	if err := bar.end(s.load(*in.base, 1, in.libraries, func(b batch) { bar.add(len(b.values)) })); err != nil {
		return err
	}
	bar = out.bar("comparing", in.total)
	if err := bar.end(s.compare(*in.base, bar)); err != nil {
		return err
	}
	fmt.Fprintf(out.Text, "equal: %s\n", counted(in.total-int64(len(in.losses)), "key"))
	if err := s.whole(); err != nil {
		fmt.Fprintf(out.Text, "warning: a node is down (%v). If it died during the import, one of its last writes can show when it returns; "+
			"run the import again then, with --replace\n", err)
	}
	return nil
}
