package repository

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Pruned says what Prune has done.
type Pruned struct {
	Kept    int   `json:"kept"`
	Backups int   `json:"deleted_backups"`
	Files   int   `json:"deleted_files"`
	Bytes   int64 `json:"deleted_bytes"`
}

// Prune deletes the backups before a time, and then the files that no backup names. It keeps the newest backup
// of the cluster, and of each data centre that is backed up alone. It also keeps what was uploaded after that
// time and after the newest backup, so that an interrupted backup can be continued.
//
// progress is told how many backups are read, and then how many objects are deleted. It may be called
// concurrently.
func (l *Lock) Prune(before time.Time, progress func(step string, done, total int)) (p Pruned, err error) {
	defer func() { err = l.Explain(err) }()
	list, err := l.r.Entries(l.ctx)
	if err != nil {
		return p, err
	}
	var old, unused []string
	used, seen := FileSet{}, map[string]bool{}
	for i, e := range slices.Backward(list) {
		progress("read backups", len(list)-1-i, len(list))
		b, err := l.r.Load(l.ctx, e)
		if err != nil {
			return p, fmt.Errorf("nothing is pruned: %w", err)
		}
		if seen[b.DC] && e.Time.Before(before) {
			old = append(old, e.Name)
		} else {
			used.Add(b)
		}
		seen[b.DC] = true
	}
	ours, newest := fileNames(), list[len(list)-1]
	err = l.r.store.List(l.ctx, filesFolder, func(o Object) {
		_, isUsed := used[o.Name]
		isPending := o.Modified.After(newest.Modified) && o.Modified.After(before)
		if !isUsed && !isPending && ours.MatchString(o.Name) {
			unused, p.Bytes = append(unused, o.Name), p.Bytes+o.Size
		}
	})
	if err != nil {
		return p, err
	}
	p.Kept, p.Backups, p.Files = len(list)-len(old), len(old), len(unused)
	if err := l.deleteAll(old, func(done int) { progress("deleted backups", done, len(old)) }); err != nil {
		return p, err
	}
	if err := l.deleteAll(unused, func(done int) { progress("deleted files", done, len(unused)) }); err != nil {
		return p, err
	}
	if err := l.r.store.Sweep(l.ctx, filesFolder); err != nil {
		return p, err
	}
	return p, l.r.store.Sweep(l.ctx, backupsFolder)
}

func (l *Lock) deleteAll(names []string, progress func(done int)) error {
	if err := l.renew(); err != nil {
		return err
	}
	var done atomic.Int64
	group, ctx := errgroup.WithContext(l.ctx)
	group.SetLimit(workers)
	for _, name := range names {
		group.Go(func() error {
			if err := cmp.Or(l.check(), ctx.Err()); err != nil {
				return err
			}
			err := l.r.store.Delete(ctx, name)
			progress(int(done.Add(1)))
			return err
		})
	}
	return group.Wait()
}
