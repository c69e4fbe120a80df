package repository

import (
	"cmp"
	"context"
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

// Retention says which backups Prune keeps.
type Retention struct {
	// Keep is the age up to which all backups stay.
	Keep time.Duration
	// Forget are lineages whose newest backup goes with its age, like the others.
	Forget []string
}

// clockSlack is how far the clock of a prune may be ahead of the store's. Beyond that the store's counts.
const clockSlack = time.Minute

// Prune deletes old backups, and then the files that no backup names. It keeps the newest backup of each lineage,
// and of each data centre that a lineage has backed up alone. It also keeps what was uploaded within Keep and after
// the newest backup, so that an interrupted backup can be continued.
//
// progress is told how many backups are read, and then how many objects are deleted. It may be called
// concurrently.
func (l *Lock) Prune(o Retention, progress func(step string, done, total int)) (p Pruned, err error) {
	err = l.during(func(t *tenure) error {
		before := time.Now().Add(-max(t.ahead-clockSlack, 0) - o.Keep)
		plan, err := l.r.planPrune(t.ctx, before, o.Forget, progress)
		if err != nil {
			return err
		}
		p = plan.Pruned
		return l.prune(t, plan, progress)
	})
	return p, err
}

// prunePlan is what a prune deletes.
type prunePlan struct {
	Pruned
	catalog     *catalog
	old, unused []string
}

func (r *Repository) planPrune(ctx context.Context, before time.Time, forget []string, progress func(string, int, int)) (*prunePlan, error) {
	c, err := r.catalog(ctx)
	if err != nil {
		return nil, err
	} else if len(c.entries) == 0 {
		return nil, ErrNoBackup
	}
	list, old := c.entries, countOld(c.entries, before)
	newest := list[len(list)-1]
	for _, lineage := range forget {
		if lineage == newest.Lineage || newestOfEach(list)[lineage].Name == "" {
			return nil, fmt.Errorf("nothing is pruned: lineage %q has the newest backup, or none; see kvstore backup list", lineage)
		}
	}
	p, used, seen := &prunePlan{catalog: c}, FileSet{}, map[Place]bool{}
	for i, e := range slices.Backward(list) {
		progress("read backups", len(list)-1-i, len(list))
		kind := Place{Lineage: e.Lineage, DC: e.DC}
		isSpare := seen[kind] || slices.Contains(forget, e.Lineage)
		if seen[kind] = true; isSpare && i < old {
			p.old = append(p.old, e.Name)
			continue
		}
		b, err := r.Load(ctx, e)
		if err != nil {
			return nil, fmt.Errorf("nothing is pruned: %w", err)
		}
		used.Add(b)
	}
	ours := fileNames()
	err = r.store.List(ctx, filesFolder, func(o Object) {
		_, isUsed := used[o.Name]
		isPending := o.Modified.After(newest.Modified) && o.Modified.After(before)
		if !isUsed && !isPending && ours.MatchString(o.Name) {
			p.unused, p.Bytes = append(p.unused, o.Name), p.Bytes+o.Size
		}
	})
	p.Kept, p.Backups, p.Files = len(list)-len(p.old), len(p.old), len(p.unused)
	return p, err
}

// countOld returns how many of the first entries are from before a time. Their order overrules a wrong clock: a
// backup after a young one is young, and one that was stored before an old one is old.
func countOld(list []Entry, before time.Time) (n int) {
	for i := 0; i < len(list) && list[i].taken().Before(before); i++ {
		if list[i].Time.Before(before) {
			n = i + 1
		}
	}
	return n
}

func (l *Lock) prune(t *tenure, p *prunePlan, progress func(string, int, int)) error {
	if err := l.renew(t); err != nil {
		return err
	}
	p.catalog.number()
	if err := l.r.writeCatalog(t.ctx, p.catalog); err != nil {
		return err
	}
	if err := l.deleteAll(t, p.old, func(done int) { progress("deleted backups", done, len(p.old)) }); err != nil {
		return err
	}
	if err := l.deleteAll(t, p.unused, func(done int) { progress("deleted files", done, len(p.unused)) }); err != nil {
		return err
	}
	if err := l.r.store.Sweep(t.ctx, filesFolder); err != nil {
		return err
	}
	return l.r.store.Sweep(t.ctx, backupsFolder)
}

func (l *Lock) deleteAll(t *tenure, names []string, progress func(done int)) error {
	if err := l.renew(t); err != nil {
		return err
	}
	var done atomic.Int64
	group, ctx := errgroup.WithContext(t.ctx)
	group.SetLimit(workers)
	for _, name := range names {
		group.Go(func() error {
			if err := cmp.Or(t.check(), ctx.Err()); err != nil {
				return err
			}
			err := l.r.store.Delete(ctx, name)
			progress(int(done.Add(1)))
			return err
		})
	}
	return group.Wait()
}
