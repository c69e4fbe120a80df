package removal

import (
	"encoding/json"
	"maps"
	"sync/atomic"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// partitions is a set with one bit for each partition.
type partitions []byte

func (s partitions) has(p ring.Partition) bool { return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0 }

func (s *partitions) add(p ring.Partition) {
	for len(*s) <= int(p/8) {
		*s = append(*s, 0)
	}
	(*s)[p/8] |= 1 << (p % 8)
}

// receipt says that its holder has all that another node had of some partitions at a time.
type receipt struct {
	Time       hlc.Timestamp // by the clock of the other node
	Partitions partitions
}

// receiptFile is the content of the file.
type receiptFile struct {
	Incarnation uint64 // of the holder
	Latest      map[ring.NodeID]receipt
}

// receipts keeps the latest receipt of each member on disk.
type receipts struct {
	dir    datadir.Dir
	saving chan struct{}               // holds a token while the file changes
	file   atomic.Pointer[receiptFile] // replaced, never modified
}

// openReceipts reads the file. A new incarnation may have lost writes, so it keeps only the times.
func openReceipts(dir datadir.Dir, incarnation uint64) (*receipts, error) {
	b, err := dir.Receipts()
	if err != nil {
		return nil, err
	}
	var f receiptFile
	if b != nil {
		if err := json.Unmarshal(b, &f); err != nil {
			return nil, err
		}
	}
	if f.Incarnation != incarnation {
		f.Incarnation = incarnation
		for id, old := range f.Latest {
			f.Latest[id] = receipt{Time: old.Time}
		}
	}
	s := &receipts{dir: dir, saving: make(chan struct{}, 1)}
	s.file.Store(&f)
	return s, nil
}

// latest returns the receipts by node. The caller must not change them.
func (s *receipts) latest() map[ring.NodeID]receipt { return s.file.Load().Latest }

// store keeps a receipt, unless there is a later one. It forgets nodes that are no members of r.
func (s *receipts) store(r *ring.Ring, of ring.NodeID, got receipt) error {
	s.saving <- struct{}{}
	defer func() { <-s.saving }()
	f := *s.file.Load()
	if got.Time <= f.Latest[of].Time {
		return nil
	}
	f.Latest = maps.Collect(maps.All(f.Latest))
	maps.DeleteFunc(f.Latest, func(id ring.NodeID, _ receipt) bool { return r.Member(id) == nil })
	f.Latest[of] = got
	b, err := json.Marshal(f)
	if err == nil {
		err = s.dir.SaveReceipts(b)
	}
	if err == nil {
		s.file.Store(&f)
	}
	return err
}
