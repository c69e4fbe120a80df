package repository

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/backup"
)

// Cluster describes a cluster that is to be backed up.
type Cluster struct {
	Name, Lineage string
	Nodes         []string // their ids, which a restore keeps
	// IsNew asks for a lineage that descends from none in the repository.
	IsNew bool
}

// Admits returns an error if the repository belongs to another cluster. A cluster may use it if it is empty, or has
// backups of that cluster, or of one that the cluster was restored from.
func (r *Repository) Admits(ctx context.Context, who Cluster) error {
	c, err := r.catalog(ctx)
	if err != nil || newestOfEach(c.entries)[who.Lineage].Name != "" {
		return err
	}
	others, err := r.lastOfEach(ctx, c)
	if err != nil || len(others) == 0 {
		return err
	}
	last := others[len(others)-1]
	if name := last.Parts[0].Cluster; name != who.Name {
		return fmt.Errorf("the repository has backups of cluster %q, and this is cluster %q: give each cluster its own", name, who.Name)
	}
	if !who.IsNew && !slices.ContainsFunc(others, func(b *Backup) bool { return b.hasAny(who.Nodes) }) {
		return fmt.Errorf("the repository has backups of another cluster with the name %q: its lineage is %s, and this is %s. "+
			"Give each cluster its own repository, or add --new-lineage if this one replaces the other", who.Name, last.Lineage(), who.Lineage)
	}
	return nil
}

// lastOfEach loads the newest backup of each lineage, the oldest first.
func (r *Repository) lastOfEach(ctx context.Context, c *catalog) (last []*Backup, err error) {
	newest := newestOfEach(c.entries)
	for _, e := range c.entries {
		if newest[e.Lineage].Name != e.Name {
			continue
		}
		if b, err := r.Load(ctx, e); err == nil {
			last = append(last, b)
		} else if !IsUnreadable(err) {
			return nil, err
		}
	}
	return last, nil
}

// hasAny reports whether one of some nodes has a part in the backup.
func (b *Backup) hasAny(nodes []string) bool {
	return slices.ContainsFunc(b.Parts, func(m *backup.Manifest) bool { return slices.Contains(nodes, m.NodeID) })
}

// noteDescent fills in Follows for the first backup of a lineage.
func (r *Repository) noteDescent(ctx context.Context, c *catalog, first *Backup) error {
	others, err := r.lastOfEach(ctx, c)
	if err != nil {
		return err
	}
	var nodes []string
	for _, m := range first.Parts {
		nodes = append(nodes, m.NodeID)
	}
	follows, newest := map[string]uint64{}, newestOfEach(c.entries)
	for _, b := range others {
		if b.hasAny(nodes) {
			maps.Copy(follows, c.Follows[b.Lineage()])
			follows[b.Lineage()] = newest[b.Lineage()].Sequence
		}
	}
	if len(follows) > 0 {
		c.Follows[first.Lineage()] = follows
	}
	return nil
}

// Commit completes a backup whose files are uploaded, and sets its sequence.
func (l *Lock) Commit(b *Backup) error {
	b.Format = format
	content, err := json.Marshal(b)
	if err != nil {
		return err
	}
	e := Entry{Object: Object{Name: entryName(b.Time(), content)}, Time: b.Time().Truncate(time.Millisecond), Place: Place{Lineage: b.Lineage(), DC: b.DC}}
	return l.during(func(t *tenure) error {
		if err := l.r.Check(t.ctx, b); err != nil {
			return err
		}
		if b.Sequence, err = l.enter(t, e, b); err != nil {
			return err
		}
		return l.r.write(t.ctx, e.Name, content)
	})
}

// enter adds a backup to the catalog, and returns its sequence.
func (l *Lock) enter(t *tenure, e Entry, b *Backup) (sequence uint64, err error) {
	c, err := l.r.catalog(t.ctx)
	if err != nil {
		return 0, err
	}
	c.entries = slices.DeleteFunc(c.entries, func(other Entry) bool { return other.Name == e.Name }) // an earlier attempt may have ended
	if c.number(); newestOfEach(c.entries)[e.Lineage].Name == "" {
		err = l.r.noteDescent(t.ctx, c, b)
	}
	if err == nil {
		err = l.renew(t)
	}
	if err != nil {
		return 0, err
	}
	c.entries = append(c.entries, e)
	c.number()
	return c.Last, l.r.writeCatalog(t.ctx, c)
}
