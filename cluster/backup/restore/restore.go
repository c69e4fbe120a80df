package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/backup"
	"kvstore/cluster/backup/flushed"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/plural"
	"kvstore/storage/vfs"
)

// Options say what a directory is made of, and what it is to be.
type Options struct {
	FS     vfs.FS
	Backup string // the directory of a backup; see also FromArchive
	Dir    string // the directory that a node is to be started with; absent, empty, or left by a restore
	// All, when set, restores a whole cluster: all its nodes are restored with the same word.
	// Otherwise the node goes back to its cluster, which lives.
	All string
	// ClusterName is the name of a cluster that is restored as a whole.
	ClusterName string
	// Ring, when set, is the directory of the backup of another node, with whose ring the restored
	// cluster begins.
	Ring string
	// StatefulSet, when set, is the name of the Kubernetes object whose pods are restored together. A pod that the
	// backup lacks stays empty. The first pod takes a backup of one node that has no pod's name.
	StatefulSet string
	// Node, when set, is the name of the node that a directory is restored for.
	Node string
	Now  func() time.Time
	// Check, when set, may refuse the directory with the files of the backup.
	Check func(dir string) error
	// AcceptDamage restores a backup that has backup.ErrCorrupt.
	AcceptDamage bool
	// RefuseSingle has the restore of a whole cluster fail with ErrSingle, if the backup is of one node of several.
	RefuseSingle bool
}

// ErrSingle says why a backup is not good enough for a whole cluster.
var ErrSingle = errors.New("the backup is of a single node, so a cluster that is restored from it can lack acknowledged writes, or have half of a transaction")

// Restored is what became of a backup.
type Restored struct {
	Manifest  *backup.Manifest // nil if the node starts empty
	Replaced  string           // the directory with the former data, after a flush was undone in place
	Whole     bool             // the whole cluster is restored
	ClusterID uint64           // of the restored cluster: the same at every node that belongs to it
	Cluster   string
	Members   []string // of a cluster that is restored as a whole
	// Absent are the members that an archive of the cluster lacks.
	Absent []string
}

// FromDirectory makes a data directory of a backup.
//
// If the node's cluster lives, the directory is a copy, and says so. The node that is started with
// it takes its place in a new incarnation. It has no vote before the ring knows that, and the other
// replicas fill it before it answers reads, as they do with any old copy; see engineOwner in package node.
//
// If no node of the cluster lives, the nodes begin a new cluster together (ring.Restore). There is
// no replica that could fill them, and no vote would count. So each of them begins with the same
// ring, in which all have new incarnations and votes, and with what its engine had. The
// incarnations are new because the backup of one node may have writes of another node that are
// younger than that node's backup. The engines differ as replicas do after a network partition, and
// anti-entropy makes them equal.
func FromDirectory(ctx context.Context, o Options) (*Restored, error) {
	m, err := backup.Load(o.FS, o.Backup)
	if err != nil {
		return nil, err
	}
	if part, err := o.choosePart(backup.Directory(o.FS, m, o.Backup), cmp.Or(o.Node, m.Node)); err != nil {
		return nil, err
	} else if part == nil {
		return o.leaveEmpty(o.Node)
	}
	if flushed.IsWithin(o.Backup, o.Dir) {
		return undoFlush(ctx, o)
	}
	p, err := o.plan(m)
	if err != nil {
		return nil, err
	}
	dir, err := takeDirectory(datadir.Dir{FS: o.FS, Path: o.Dir}, m)
	if err != nil {
		return nil, err
	}
	if err := backup.Copy(ctx, o.FS, m, o.Backup, o.Dir, o.blockCheck(ctx, m)); err != nil {
		return nil, dir.giveUp(err, false)
	}
	return o.complete(dir, p)
}

// FromArchive is FromDirectory for the part of an archive that belongs to a node. It needs no room besides
// o.Dir.
func FromArchive(ctx context.Context, o Options, archive io.Reader, node string) (*Restored, error) {
	a, err := backup.OpenArchive(archive)
	if err != nil {
		return nil, err
	}
	return FromSource(ctx, o, a.Source, node)
}

// FromSource is FromArchive for any source.
func FromSource(ctx context.Context, o Options, a backup.Source, node string) (*Restored, error) {
	m, err := o.choosePart(a, node)
	if err != nil {
		return nil, err
	} else if m == nil {
		return o.leaveEmpty(node)
	}
	dir, err := takeDirectory(datadir.Dir{FS: o.FS, Path: o.Dir}, m)
	if err != nil {
		return nil, err
	}
	if err := a.Extract(ctx, o.FS, m, o.Dir, o.blockCheck(ctx, m)); err != nil {
		return nil, dir.giveUp(err, a.IsRemote)
	}
	o.Backup, o.RefuseSingle = o.Dir, o.RefuseSingle && len(a.Parts) == 1
	p, err := o.plan(m)
	if err != nil {
		return nil, dir.giveUp(err, a.IsRemote)
	}
	out, err := o.complete(dir, p)
	if err == nil && len(a.Parts) > 1 {
		out.Absent = slices.DeleteFunc(slices.Clone(out.Members), func(name string) bool {
			return slices.ContainsFunc(a.Parts, func(part *backup.Manifest) bool { return part.Node == name })
		})
	}
	return out, err
}

// checksEngine reports whether a restore looks for backup.ErrCorrupt. That of a flush has to be quick, and its
// tables are those of the node.
func (o *Options) checksEngine(m *backup.Manifest) bool {
	return !o.AcceptDamage && m.Flush == nil
}

// blockCheck returns the check of each file in o.Dir.
func (o *Options) blockCheck(ctx context.Context, m *backup.Manifest) func(backup.File) error {
	return func(f backup.File) error {
		if !o.checksEngine(m) {
			return nil
		}
		return f.CheckBlocks(ctx, o.FS, o.Dir)
	}
}

// restorePlan is what a restored directory is to be.
type restorePlan struct {
	out  *Restored
	id   datadir.Identity
	ring *ring.Ring
}

// plan checks the backup in o.Backup, and changes no file.
func (o *Options) plan(m *backup.Manifest) (*restorePlan, error) {
	if o.Check != nil {
		if err := o.Check(o.Backup); err != nil {
			return nil, err
		}
	}
	from := datadir.Dir{FS: o.FS, Path: o.Backup}
	if err := from.CheckVersions(); err != nil {
		return nil, err
	}
	r, err := ringOf(from)
	if err != nil {
		return nil, err
	}
	out := &Restored{Manifest: m, Whole: o.All != "", Cluster: r.ClusterName, ClusterID: r.ClusterID}
	if len(r.Voters()) == 1 && o.All == "" {
		// No other replica could fill the node, so the cluster is restored as a whole. Nodes that
		// wait to be added belong to the old cluster. They would not be let in, so the operator has
		// to decide.
		if names := joining(r); len(names) > 0 {
			return nil, fmt.Errorf("node %s is the only one of cluster %s with data and a vote, and %s still wait for a part: only a new life is possible, which they have to begin anew, too; say --all=WORD for it, and start them with empty directories", m.Node, r.ClusterName, strings.Join(names, ", "))
		}
		out.Whole, o.All, o.ClusterName = true, fmt.Sprintf("%x", datadir.Random64()), r.ClusterName
	}
	if m.Flush != nil && !out.Whole {
		return nil, errors.New("a flush is undone at all nodes together, or the others would flush this one again: stop them all, and restore each with --all=WORD")
	} else if m.Flush != nil {
		o.All += " " + m.Ended.Format(time.RFC3339Nano) // the checkpoints of different flushes must not form one cluster
	}
	id, found, err := from.Identity()
	if err == nil && !found {
		err = fmt.Errorf("the backup lacks its file %s", datadir.IdentityName)
	}
	if err != nil {
		return nil, err
	}
	if out.Whole {
		if r, err = rebirth(o, r, id.Node, m.Node); err != nil {
			return nil, err
		}
		if isOneOfSeveral := len(r.Voters()) > 1 && m.Flush == nil; isOneOfSeveral && o.RefuseSingle {
			return nil, ErrSingle
		}
		out.ClusterID, out.Cluster = r.ClusterID, r.ClusterName
		for i := range r.Members {
			out.Members = append(out.Members, r.Members[i].Name)
		}
	}
	return &restorePlan{out, id, r}, nil
}

// joining returns the names of the members that hold no data yet.
func joining(r *ring.Ring) (names []string) {
	for i := range r.Members {
		if m := &r.Members[i]; m.State == ring.Joining {
			names = append(names, m.Name)
		}
	}
	return names
}

// ringOf reads the ring of a backup.
func ringOf(d datadir.Dir) (*ring.Ring, error) {
	r, err := d.Ring()
	if err == nil && r == nil {
		err = fmt.Errorf("the backup lacks its file %s", datadir.RingName)
	}
	return r, err
}

// rebirth makes the ring of a cluster that is restored as a whole.
func rebirth(o *Options, r *ring.Ring, id ring.NodeID, name string) (*ring.Ring, error) {
	if o.Ring != "" {
		newest, err := ringOf(datadir.Dir{FS: o.FS, Path: o.Ring})
		if err != nil {
			return nil, err
		}
		m := newest.Member(id)
		switch missing := newest.Missing(r, id); {
		case newest.ClusterID != r.ClusterID:
			return nil, fmt.Errorf("%s is a backup of another cluster", o.Ring)
		case r.NewerThan(newest):
			return nil, fmt.Errorf("the ring of %s, of epoch %d, is older than that of this backup, of epoch %d: take the newest of all backups", o.Ring, newest.Epoch, r.Epoch)
		case m == nil || m.State == ring.Removed:
			return nil, fmt.Errorf("node %s is no member any more by the ring of %s: leave it out", name, o.Ring)
		case newest.Q != r.Q:
			return nil, fmt.Errorf("the ring of %s has %s, and this backup %d: take backups from the same side of kvstore cluster double", o.Ring, plural.Of(newest.Q, "partition"), r.Q)
		case len(missing) > 0:
			return nil, fmt.Errorf("by the ring of %s, node %s holds %s that it did not have when it was backed up: take backups that were made while nothing moved", o.Ring, name, plural.Of(len(missing), "partition"))
		}
		r = newest
	}
	return ring.Restore(r, o.ClusterName, o.All)
}

// complete adapts the files of the backup, and lets a node start with them.
func (o *Options) complete(dir *restoreDirectory, p *restorePlan) (*Restored, error) {
	m := p.out.Manifest
	if o.checksEngine(m) {
		if err := m.CheckEngine(o.FS, o.Dir); err != nil {
			return nil, dir.giveUp(err, false)
		}
	}
	if err := errors.Join(dir.SaveBackedUp(m.Ended), o.adapt(dir.Dir, p.id, p.ring, p.out.Whole)); err != nil {
		return nil, dir.giveUp(err, false)
	}
	return p.out, dir.finish()
}

// adapt gives a directory the identity and the ring of the restored node.
func (o *Options) adapt(to datadir.Dir, id datadir.Identity, r *ring.Ring, whole bool) error {
	id.Boot, id.Location, id.Unproven, id.Clean, id.Restored = "", datadir.Location{}, 0, true, !whole
	if whole {
		id.Incarnation = r.Member(id.Node).Incarnation
		id.Since = max(hlc.FromTime(o.Now()), id.Since+1)
		if err := to.SaveRing(r); err != nil {
			return err
		}
		a, _, err := consensus.NewAcceptor(consensus.AcceptorOptions{Self: id.Node, Incarnation: id.Incarnation,
			Store: datadir.Register{Dir: to}, Ring: func() *ring.Ring { return r }, Adopt: func(*ring.Ring) error { return nil }})
		if err == nil {
			err = a.Inherit(id.Incarnation)
		}
		if err != nil {
			return err
		}
	}
	return to.SaveIdentity(id)
}

// undoFlush is FromDirectory for a checkpoint within o.Dir.
func undoFlush(ctx context.Context, o Options) (out *Restored, err error) {
	replaced, err := flushed.Undo(o.FS, o.Dir, o.Now(), func(to string) (err error) {
		o.Dir = to
		out, err = FromDirectory(ctx, o)
		return err
	})
	if err != nil {
		return nil, err
	}
	out.Replaced = replaced
	return out, nil
}
