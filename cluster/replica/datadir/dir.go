// Package datadir reads and writes the small files that a node keeps beside its engine.
//
//	node.json   the id of the node and of its incarnation: Identity
//	cached      marks the page cache in which the node has run; see PageCache
//	clock       the time up to which the node may have issued timestamps
//	ring        the ring that the node goes by
//	member      there since the node first had a ring
//	register    what the node has promised and accepted as a voter on the next ring
//	promise     which cluster the node has promised to found with others; gone once it has a ring
//	frozen      the ring for which the node has promised to hold no data
//	planned     how many transfers the last plan gave the node
//	receipts    what other nodes have handed over to this one; see package removal
//	users       the users of the cluster, with the hashes of their passwords
//	revoked     the hashes of passwords in this node's configuration that a rule has removed
//	functions   the libraries of FUNCTION LOAD
//	settings    what CONFIG SET has changed for all nodes
//	key         what takes the place of cluster.secret; see package memberkey
//	met         the members that the node has met since the cluster was restored
//	unrestored  there while an empty node in the place of a restored member is being filled
//	sums        the checksums of tables, for backups
//	backedup    the time of the last good backup
//	expected    since when a first backup is expected
//	erasure     there while an erasure of dead values runs, and after one has failed
//	restoring   there while Restore fills the directory
//
// A crash at any time leaves the old or the new content of a file. Numbers in the binary files are
// big endian. CheckVersions refuses files that a newer release wrote.
package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/forming"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

// The files of a directory.
const (
	IdentityName  = "node.json"
	ClockName     = "clock"
	RingName      = "ring"
	memberName    = "member"
	RegisterName  = "register"
	PromiseName   = "promise"
	frozenName    = "frozen"
	PlannedName   = "planned"
	receiptsName  = "receipts"
	RestoringName = "restoring"
)

// Dir is a node's data directory.
type Dir struct {
	FS   vfs.FS
	Path string
	// OnFull, unless nil, gets the error of a write that has found no space, and may repeat that write. It returns
	// the outcome.
	OnFull func(err error, write func() error) error
	// NewID, unless nil, chooses the ID for a new directory, which is otherwise random.
	NewID func() ring.NodeID

	format chan int // holds the adopted format while node.json is not being written; see Shared
}

// write replaces a file. After a crash it has either the old or the new content.
func (d Dir) write(name string, data []byte) error {
	path := filepath.Join(d.Path, name)
	write := func() error { return vfs.WriteFile(d.FS, path, data) }
	err := write()
	if d.OnFull != nil && vfs.IsFull(err) {
		err = d.OnFull(err, write)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// read returns the content of a file; found is false when there is none.
func (d Dir) read(name string) (content []byte, found bool, err error) {
	path := filepath.Join(d.Path, name)
	content, err = vfs.ReadFile(d.FS, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, false, nil
	case err != nil:
		return nil, false, fmt.Errorf("read %s: %w", path, err)
	}
	return content, true, nil
}

// remove removes a file that may not be there.
func (d Dir) remove(name string) error {
	path := filepath.Join(d.Path, name)
	if err := d.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return nil
}

// writeSummed writes data and its xxhash64, 8 bytes.
func (d Dir) writeSummed(name string, data []byte) error {
	return d.write(name, binary.BigEndian.AppendUint64(data, xxhash.Sum64(data)))
}

// anySize makes readSummed accept data of any size.
const anySize = -1

// readSummed reads what writeSummed wrote. Another size or another hash is a *corrupt.Error, which
// says that the file is not what it should be.
func (d Dir) readSummed(name string, size int, what string) (data []byte, found bool, err error) {
	b, found, err := d.read(name)
	if err != nil || !found {
		return nil, false, err
	}
	if size == anySize {
		size = max(len(b)-8, 0)
	}
	if len(b) != size+8 || binary.BigEndian.Uint64(b[size:]) != xxhash.Sum64(b[:size]) {
		return nil, false, &corrupt.Error{File: filepath.Join(d.Path, name), Reason: "not " + what}
	}
	return b[:size], true, nil
}

// Clock returns the time up to which the node may have issued timestamps.
func (d Dir) Clock() (hlc.Timestamp, error) {
	b, found, err := d.readSummed(ClockName, 8, "a clock")
	if err != nil || !found {
		return 0, err
	}
	return hlc.Timestamp(binary.BigEndian.Uint64(b)), nil
}

// SaveClock keeps the time up to which the node may issue timestamps.
func (d Dir) SaveClock(bound hlc.Timestamp) error {
	return d.writeSummed(ClockName, binary.BigEndian.AppendUint64(nil, uint64(bound)))
}

// Ring returns the ring that the node goes by, nil when it has none.
func (d Dir) Ring() (*ring.Ring, error) {
	b, found, err := d.read(RingName)
	if err != nil || !found {
		return nil, err
	}
	r, err := ring.Decode(b)
	if err != nil {
		return nil, &corrupt.Error{File: filepath.Join(d.Path, RingName), Reason: err.Error()}
	}
	return r, nil
}

// SaveRing keeps the ring that the node goes by.
func (d Dir) SaveRing(r *ring.Ring) error { return d.write(RingName, r.Encode()) }

// WasMember reports whether the node once had a ring. A directory that lacks the ring then has lost
// it.
func (d Dir) WasMember() (bool, error) {
	_, found, err := d.read(memberName)
	return found, err
}

// NoteMember remembers that the node has a ring. It comes after SaveRing.
func (d Dir) NoteMember() error {
	if was, err := d.WasMember(); was || err != nil {
		return err
	}
	return d.write(memberName, []byte("the node is in a ring\n"))
}

// Promise returns what the node has promised before it had a ring.
func (d Dir) Promise() (p forming.Promise, err error) {
	b, found, err := d.readSummed(PromiseName, forming.PromiseSize, "a promise")
	if err != nil || !found {
		return p, err
	}
	return p, p.Decode(b)
}

// SavePromise keeps what the node has promised before it had a ring.
func (d Dir) SavePromise(p forming.Promise) error { return d.writeSummed(PromiseName, p.Append(nil)) }

// ForgetPromise removes the promise, which means nothing once the node has a ring. A promise that
// stays does no harm.
func (d Dir) ForgetPromise() { _ = d.remove(PromiseName) }

// Frozen returns the epoch (see quorum.EpochOf) of the ring for which the node has promised to
// hold no data. The epoch is 0 when the file has another length.
func (d Dir) Frozen() (epoch ring.Epoch, found bool, err error) {
	b, found, err := d.read(frozenName)
	if err != nil || !found || len(b) != 8 {
		return 0, found, err
	}
	return ring.Epoch(binary.BigEndian.Uint64(b)), true, nil
}

// SaveFrozen keeps the promise that the node holds no data.
func (d Dir) SaveFrozen(epoch ring.Epoch) error {
	return d.write(frozenName, binary.BigEndian.AppendUint64(nil, uint64(epoch)))
}

// ForgetFrozen removes the promise that the node holds no data.
func (d Dir) ForgetFrozen() error { return d.remove(frozenName) }

// Planned returns how many transfers the plan of an epoch gave the node. found is false when the
// file is missing, damaged, or of another plan.
func (d Dir) Planned(plan ring.Epoch) (transfers int64, found bool) {
	b, found, err := d.readSummed(PlannedName, 16, "a plan")
	if err != nil || !found || ring.Epoch(binary.BigEndian.Uint64(b)) != plan {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(b[8:])), true
}

// SavePlanned keeps how many transfers a plan gave the node.
func (d Dir) SavePlanned(plan ring.Epoch, transfers int64) error {
	b := binary.BigEndian.AppendUint64(nil, uint64(plan))
	return d.writeSummed(PlannedName, binary.BigEndian.AppendUint64(b, uint64(transfers)))
}

// Receipts returns what SaveReceipts has stored, or nil.
func (d Dir) Receipts() ([]byte, error) {
	b, _, err := d.readSummed(receiptsName, anySize, "a list of receipts")
	return b, err
}

// SaveReceipts keeps what other nodes have handed over.
func (d Dir) SaveReceipts(b []byte) error { return d.writeSummed(receiptsName, b) }

// ForgetNode makes the directory that of a new node. The clock stays, and so does the ring, which
// tells the new node where its cluster is.
func (d Dir) ForgetNode() error {
	return d.removeInOrder(RegisterName, PromiseName, frozenName, PlannedName, receiptsName, IdentityName)
}

// ForgetCluster removes what a node knows of its cluster. Before the ring goes, it marks the node as removed, so a
// start after a crash either still finds the ring, or goes on to ForgetNode.
func (d Dir) ForgetCluster() error {
	id, _, err := d.Identity()
	if err != nil {
		return err
	}
	if err := d.removeInOrder(usersName, revokedName, functionsName, settingsName, prefixesName, keyName, debtsName,
		metName, skewName, unrestoredName, sumsName, backedUpName, expectedName, memberName); err != nil {
		return err
	}
	id.AutoRemoved = true
	if err := d.SaveIdentity(id); err != nil {
		return err
	}
	return d.removeInOrder(RingName)
}

func (d Dir) removeInOrder(names ...string) error {
	for _, name := range names {
		if err := d.remove(name); err != nil {
			return err
		}
		if err := d.FS.SyncDir(d.Path); err != nil {
			return err
		}
	}
	return nil
}

// BeginRestore marks the directory as incomplete. A crash leaves the mark or nothing.
func (d Dir) BeginRestore() error {
	mark, err := d.FS.Create(filepath.Join(d.Path, RestoringName))
	if err != nil {
		return err
	}
	return errors.Join(mark.Sync(), mark.Close(), d.FS.SyncDir(d.Path))
}

// IsRestoring reports whether the directory has that mark.
func (d Dir) IsRestoring() (bool, error) {
	return vfs.Exists(d.FS, filepath.Join(d.Path, RestoringName))
}

// EndRestore removes the mark.
func (d Dir) EndRestore() error {
	if err := d.FS.Remove(filepath.Join(d.Path, RestoringName)); err != nil {
		return err
	}
	return d.FS.SyncDir(d.Path)
}

// CheckRestored refuses a directory that BeginRestore has marked.
func (d Dir) CheckRestored() error {
	half, err := d.IsRestoring()
	if err == nil && half {
		err = fmt.Errorf("%s was not restored to the end: run kvstore restore again, which continues", d.Path)
	}
	return err
}

// CopyClock copies the file of the clock to another directory.
func (d Dir) CopyClock(to Dir) error {
	b, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, ClockName))
	if err != nil {
		return fmt.Errorf("read %s: %w", ClockName, err)
	}
	return to.write(ClockName, b)
}

// Register is the file of a voter; it implements consensus.Store.
type Register struct{ Dir Dir }

// Load implements consensus.Store.
func (r Register) Load() ([]byte, error) {
	b, _, err := r.Dir.read(RegisterName)
	return b, err
}

// Save implements consensus.Store.
func (r Register) Save(b []byte) error { return r.Dir.write(RegisterName, b) }

// Remove forgets what the voter has promised and accepted.
func (r Register) Remove() error {
	if err := r.Dir.remove(RegisterName); err != nil {
		return err
	}
	return r.Dir.FS.SyncDir(r.Dir.Path)
}
