package node

import (
	"bytes"
	"encoding/binary"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// spaceOwner is the space of the one system key that holds the incarnation (8 bytes, big endian)
// whose writes the engine has. An engine without it was emptied, if the directory has an identity
// that is not new. One that has 0 there is an old copy.
const spaceOwner = 0x46

func ownerKey() []byte { return key.AppendSystem(nil, spaceOwner, nil) }

// engineOwner finds out whether the engine has all that the node has acknowledged. If it has not,
// the node continues in a new incarnation, and the other replicas fill its copies.
type engineOwner struct {
	dir   datadir.Dir
	id    *datadir.Identity
	store engine.Store
	log   zerolog.Logger
	// emptied says that the engine has lost what the node held, and that the node has no ring yet
	// by which its copies could be marked.
	emptied bool
}

// inspectCopy reports whether the directory is a copy. If it is, check finds a loss afterwards.
// It comes before the identity says that the directory is an original.
func (e *engineOwner) inspectCopy(at datadir.Location) (isCopy bool, _ error) {
	id, found, err := e.dir.Identity()
	if err != nil || !found {
		return false, nil // Dir.Start reports the error
	}
	if !id.Restored && !at.IsCopyOf(id.Location) {
		return false, nil
	}
	e.log.Warn().Msg("the directory is a copy, which may be old: it is brought level with the other replicas before it answers reads; keep the original stopped, and if this is a single node, run kvstore cluster recover --force before you add others")
	if err := (datadir.Register{Dir: e.dir}).Remove(); err != nil {
		return true, err // promises that the node has made since may be missing
	}
	// Hints end. The other nodes may have got those writes since, and the keys may have been
	// deleted after that and their tombstones be collected. Comparing the copies finds what the
	// others lack now.
	lower, _ := hints.Bounds(0, 0, 0)
	_, upper := hints.Bounds(^ring.NodeID(0), 0, ring.TokenEnd)
	if err := e.store.DB.DropRange(lower, upper); err != nil {
		return true, engine.Error(err)
	}
	return true, e.disown()
}

// disown has check find that the engine lacks what the node has acknowledged.
func (e *engineOwner) disown() error { return e.store.SetDurably(ownerKey(), make([]byte, 8)) }

// check reports whether the engine has lost what this node once stored: all of it, because its
// files were removed, or maybe some of it, because it was repaired offline. The node then begins a
// new incarnation, at now.
func (e *engineOwner) check(fresh bool, now hlc.Timestamp) (lost bool, err error) {
	if fresh {
		return false, nil
	}
	owner, found, err := e.store.DB.Get(nil, ownerKey())
	if err != nil {
		return false, err
	}
	lost = e.store.DB.Repaired() || bytes.Equal(owner, make([]byte, 8))
	if !found {
		holds, err := e.store.HoldsUserKeys()
		if err != nil {
			return false, err
		}
		lost = lost || !holds // an engine with keys is of a release before there were owners
	}
	if !lost {
		return false, nil
	}
	e.log.Warn().Msg("the directory's data is lost, or a part of it: the node continues under a new incarnation, and is filled by the other replicas")
	e.id.Renew(now)
	return true, e.dir.SaveIdentity(*e.id)
}

// own notes whose writes the engine has. It comes after the loss that check found is marked in the
// engine.
func (e *engineOwner) own() error {
	owner := binary.BigEndian.AppendUint64(nil, e.id.Incarnation)
	held, found, err := e.store.DB.Get(nil, ownerKey())
	if err != nil {
		return err
	}
	if !found || !bytes.Equal(held, owner) {
		if err := e.store.SetDurably(ownerKey(), owner); err != nil {
			return err
		}
	}
	if e.store.DB.Repaired() {
		return e.store.DB.AcknowledgeRepair()
	}
	return nil
}
