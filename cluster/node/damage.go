package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/hints/handoff"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/member"
	"kvstore/cluster/merkle"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/storage"
	"kvstore/storage/key"
)

// damage gives up records that damage has cost the engine and that no other replica can fill:
// system records, which only this node has, and foreign records. Reads of lost records fail until
// they are filled or given up. Anti-entropy fills the local copies.
type damage struct {
	self  ring.NodeID
	ring  *member.View
	store engine.Store
	owner *engineOwner
	work  *work.Group
	log   zerolog.Logger
	found chan struct{} // holds a token when the engine has lost records

	data *recordedData // nil while the node starts
}

// recordedData is what the system records are about.
type recordedData struct {
	keeper     *merkle.Keeper
	keyspace   *keyspace.Keyspace
	handoff    *handoff.Handoff
	requests   *nodestate.Node
	lostWrites *lostWrites
	terms      *term.Table
	replica    *replica.Replica
	logs       *replicatedLogs
}

// save writes again what the node has in memory, too.
func (r *recordedData) save() error {
	for _, p := range r.requests.Retired() {
		r.lostWrites.note(p)
	}
	return errors.Join(r.keyspace.SaveHorizons(), r.keeper.KeepMarks(), r.terms.SaveAll())
}

const (
	// giveUpAgain is the time after which the node tries again to give up lost records. The disk
	// may have been full.
	giveUpAgain = time.Second
	// salvageWithin bounds how long a start waits until the engine has salvaged damaged tables.
	salvageWithin = time.Minute
)

// notify is storage.Options.OnDamage.
func (d *damage) notify(storage.Damage) {
	select {
	case d.found <- struct{}{}:
	default: // run will look at all lost records anyway
	}
}

// run gives up lost records whenever damage is found. It returns when the node ends.
func (d *damage) run() {
	d.notify(storage.Damage{}) // for what was found before the ring was known
	var again <-chan time.Time
	for {
		select {
		case <-d.found:
			d.data.logs.noteDamage()
			d.data.keeper.Damaged()
		case <-again:
		case <-d.work.Done():
			return
		}
		err := errors.Join(d.giveUpSystem(), d.giveUpForeign())
		d.work.Jobs.Note("giving up lost records", err)
		if err == nil {
			again = nil
			continue
		}
		if again == nil {
			d.log.Error().Err(err).Msg("lost system records and foreign records cannot be given up yet")
		}
		again = time.After(giveUpAgain)
	}
}

// salvageSystem reads the system records once, before any part relies on them. Where that meets
// damage it waits until the engine has salvaged the table, and gives up what is lost, so that the
// node starts.
func (d *damage) salvageSystem() error {
	ctx, cancel := context.WithTimeout(d.work.Context(), salvageWithin)
	defer cancel()
	return d.store.RetryDamaged(ctx, func() error {
		if err := d.giveUpSystem(); err != nil {
			return err
		}
		return d.store.Scan([]byte{key.FirstSpace}, nil, func([]byte, []byte) bool { return true })
	})
}

// salvageForgotten makes collections go on without the pages whose loss an offline repair has
// accepted. The engine no longer knows where those were, so all collections are read.
func (d *damage) salvageForgotten() {
	if !d.store.DB.Repaired() || len(d.store.DB.Lost()) > 0 {
		return
	}
	d.log.Info().Msg("checking all collections after an offline repair")
	if err := d.data.replica.SalvageCollections(0, ring.TokenEnd); err != nil {
		d.log.Error().Err(err).Msg("some collections may still lack pages; run kvstore repair --forget-lost if reads answer CORRUPT")
	}
}

// giveUpSystem takes the system records that are left for all there are. An older record, or none,
// serves the node better than an error without end. The node first writes again what it must not
// forget. Anti-entropy makes up for the rest, above all for lost hints.
func (d *damage) giveUpSystem() error {
	var lost []storage.Range
	for _, r := range d.store.DB.Lost() {
		if first := []byte{key.FirstSpace}; bytes.Compare(r.Lo, first) < 0 {
			r.Lo = first
		}
		if bytes.Compare(r.Lo, r.Hi) < 0 {
			lost = append(lost, r)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	err := d.keepSystem(lost)
	for _, r := range lost {
		if err == nil {
			err = d.store.DB.ClearLost(r.Lo, r.Hi)
		}
		if err != nil {
			return fmt.Errorf("give up lost system records: %w", engine.Error(err))
		}
		d.log.Warn().Hex("from", r.Lo).Hex("to", r.Hi).Msg("system records of the node were lost to damage; anti-entropy makes up for lost hints")
	}
	if d.data != nil {
		d.data.handoff.Damaged()
	}
	return nil
}

// keepSystem writes again what the node knows of its copies and also has in memory. While the node
// starts it has nothing in memory. If the records may be lost that say what its copies lack, it
// then continues as a node that has lost data.
func (d *damage) keepSystem(lost []storage.Range) error {
	if d.data != nil {
		return d.data.save()
	}
	if hasLostLogStates(d.store.DB) {
		return d.owner.disown()
	}
	first, end := key.AppendSystem(nil, spaceMarks, nil), key.AppendSystem(nil, spaceTerms+1, nil)
	if slices.ContainsFunc(lost, func(r storage.Range) bool { return bytes.Compare(r.Lo, end) < 0 && bytes.Compare(first, r.Hi) < 0 }) {
		return d.owner.disown()
	}
	return nil
}

// giveUpForeign gives up lost foreign records: those of partitions that this node neither
// replicates nor takes over or gives away. No node fills them here, so the replicas are compared.
func (d *damage) giveUpForeign() error {
	r := d.ring.Load()
	if r == nil || len(d.store.DB.Lost())+len(d.data.replica.Broken()) == 0 {
		return nil
	}
	var errs []error
	for p := range ring.Partition(r.Q) {
		if transfer.Concerns(r, p, d.self) {
			continue
		}
		lost, err := d.data.keeper.GiveUp(p)
		if lost {
			d.data.keeper.Mark(p)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
