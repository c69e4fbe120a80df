package node

import (
	"encoding/binary"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/key"
)

// spaceLostWrites is the space of the system keys of partitions in which this node has lost writes
// of its own. The key has the partition, 2 bytes, and the record the incarnation that wrote them, 8
// bytes. Numbers are big endian.
const spaceLostWrites = 0x48

// lostWrites remembers the partitions of which this incarnation has lost writes of its own. It
// makes no more events there, because they would claim to have seen those writes; see
// coordinator.Options.Retired.
type lostWrites struct {
	incarnation uint64
	store       engine.Store
	log         zerolog.Logger
}

// note remembers a partition. The record goes to the log before the first event that another
// incarnation makes there.
func (l *lostWrites) note(p ring.Partition) {
	name := binary.BigEndian.AppendUint16(nil, uint16(p))
	if err := l.store.SetOwn(key.AppendSystem(nil, spaceLostWrites, name), binary.BigEndian.AppendUint64(nil, l.incarnation)); err != nil {
		l.log.Warn().Uint16("partition", uint16(p)).Err(err).Msg("until the next start only, it is known that a copy was lost or dropped")
	}
}

// load returns the partitions of which this incarnation has lost writes.
func (l *lostWrites) load() (ps []ring.Partition, err error) {
	it, err := l.store.DB.NewIter(storage.IterOptions{Lower: key.AppendSystem(nil, spaceLostWrites, nil), Upper: key.AppendSystem(nil, spaceLostWrites+1, nil)})
	if err != nil {
		return nil, err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		k, v := it.Key(), it.Value()
		if len(k) == 3 && len(v) == 8 && binary.BigEndian.Uint64(v) == l.incarnation {
			ps = append(ps, ring.Partition(binary.BigEndian.Uint16(k[1:])))
		}
	}
	return ps, it.Err()
}
