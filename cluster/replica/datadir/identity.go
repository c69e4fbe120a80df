package datadir

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/corrupt"
)

// Identity is the id of a node and of its history.
//
// The node id names the directory for as long as it lives. The incarnation names a history of
// writes, and versions carry it. It changes whenever the node may have lost writes that other nodes
// have seen: after a loss of power or of the volume without an orderly shutdown, and in a directory
// that is a copy of another one.
type Identity struct {
	Format      int         `json:"format,omitempty"` // 0, or FormatCollections to newestFormat
	Node        ring.NodeID `json:"node"`
	Incarnation uint64      `json:"incarnation,omitempty"`
	// Since is when the incarnation began. Of two directories that claim one place in the ring, the
	// one with the later incarnation has it.
	Since hlc.Timestamp `json:"since,omitempty"`
	// Boot is the operating system's boot in which the node last ran, and Clean whether the node
	// shut down there in order.
	Boot  string `json:"boot"`
	Clean bool   `json:"clean"`
	// Left says that the node was decommissioned and has left. No node uses the directory any more.
	Left bool `json:"left,omitempty"`
	// AutoRemoved says that the cluster has removed the node by itself. The next start deletes the
	// data, and joins as a new node.
	AutoRemoved bool `json:"auto_removed,omitempty"`
	Location
	// Unproven is the time up to which the directory was complete when the node was last started.
	// It is 0 once the other members have confirmed that nothing was written later.
	Unproven hlc.Timestamp `json:"unproven,omitempty"`
	// Restored says that the directory was made from a backup, and that no node was started with it
	// since.
	Restored bool `json:"restored,omitempty"`
	// Upgraded is when this release first ran in a directory that lacks its format. Each release has its own name
	// for the field, and drops the others. So the time begins with each upgrade, also after a node has gone back.
	Upgraded hlc.Timestamp `json:"upgraded_12,omitempty"`
}

// Renew begins a new incarnation: now, or right after the last one if the clock was set back.
func (id *Identity) Renew(now hlc.Timestamp) {
	id.Incarnation, id.Since = Random64(), max(now, id.Since+1)
}

// Location is where a directory is on its disk. Empty fields are unknown.
type Location struct {
	// File is the number of the device and that of the inode, with a colon between them.
	File string `json:"file,omitempty"`
	// Born is when the inode was made.
	Born string `json:"born,omitempty"`
	// Layered says that the directory is on an overlay, which numbers its directories anew at each mount.
	Layered bool `json:"-"`
	// CacheLost is PageCache.Lost.
	CacheLost bool `json:"-"`
}

// IsCopyOf reports whether the directory here is another inode than the one at an earlier location, so that its files
// were copied, maybe long ago. The number of the device means nothing: Linux may number each disk anew at each start.
// Only the other members notice a snapshot that is put in the place of its volume.
func (l Location) IsCopyOf(before Location) bool {
	if l.File == "" || before.File == "" {
		return false
	}
	_, was, _ := strings.Cut(before.File, ":")
	_, is, _ := strings.Cut(l.File, ":")
	if l.Born == "" || before.Born == "" {
		return was != is
	}
	return l.Born != before.Born || was != is && !l.Layered
}

// Identity reads the identity. found is false when the directory is new.
func (d Dir) Identity() (id Identity, found bool, err error) {
	b, found, err := d.read(IdentityName)
	if err != nil || !found {
		return id, false, err
	}
	var file identityFile
	err = json.Unmarshal(b, &file)
	if id = file.Identity; id.Format >= FormatCollections {
		id.Incarnation = file.History
	}
	if err != nil || id.Node == 0 || id.Incarnation == 0 {
		return id, false, &corrupt.Error{File: filepath.Join(d.Path, IdentityName), Reason: "not an identity"}
	}
	return id, true, nil
}

// SaveIdentity stores the identity.
func (d Dir) SaveIdentity(id Identity) error {
	if d.format != nil {
		format := <-d.format
		defer func() { d.format <- format }()
		id.Format = max(id.Format, format)
	}
	return d.writeIdentity(id)
}

func (d Dir) writeIdentity(id Identity) error {
	file := identityFile{Identity: id}
	if id.Format >= FormatCollections {
		file.History, file.Incarnation = id.Incarnation, 0
	}
	if id.Format >= newestFormat {
		file.Upgraded = 0
	}
	b, err := json.MarshalIndent(file, "", "  ")
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	return d.write(IdentityName, append(b, '\n'))
}

// Start reads the identity, or makes a new one, and saves it as that of a running node. fresh says
// that the directory is new, reborn that an old node begins a new incarnation, which starts at now.
func (d Dir) Start(boot string, at Location, now hlc.Timestamp) (id Identity, fresh, reborn bool, err error) {
	id, found, err := d.Identity()
	switch {
	case err != nil:
		return id, false, false, err
	case !found:
		id = Identity{Node: d.newID()}
		id.Renew(now)
		fresh = true
	case !id.Clean && (id.Boot != boot || at.CacheLost), id.Restored, at.IsCopyOf(id.Location):
		id.Renew(now)
		reborn = true
	}
	if id.Upgraded == 0 || id.Restored {
		id.Upgraded = now
	}
	id.Boot, id.Clean, id.Location, id.Restored = boot, false, at, false
	return id, fresh, reborn, d.SaveIdentity(id)
}

func (d Dir) newID() ring.NodeID {
	if d.NewID != nil {
		return d.NewID()
	}
	return ring.NodeID(Random64() >> 1)
}

// Random64 returns a random number that is a valid id: neither it nor its half is zero.
func Random64() uint64 {
	var b [8]byte
	for {
		_, _ = rand.Read(b[:]) // never fails, by its documentation
		if n := binary.BigEndian.Uint64(b[:]); n>>1 != 0 {
			return n
		}
	}
}
