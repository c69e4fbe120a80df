package migrate

import (
	"github.com/cespare/xxhash/v2"
)

const (
	// manyTouched is the number of touched keys at which the applier verifies some before the cut-over.
	manyTouched = 200_000
	// mostDoubts bounds the sets while nothing can be verified. Beyond it a new pass replaces them.
	mostDoubts = 1_000_000
	// filterBits is the size of the filter of expiring keys: 16 MiB, few false matches for ten million keys.
	filterBits = 1 << 27
)

type keySet map[key]struct{}

// doubts are the keys in which the target may differ from the source.
type doubts struct {
	pass    pass
	suspect keySet // a command on them has failed, or the target lacks it
	// touched keys were written by a command that is not known to agree, may have expired in the target before a
	// command arrived, or may have got values from keys in doubt. They rarely differ, and are touched again and
	// again, so they wait for the cut-over.
	touched keySet
	large   keySet // too large for DUMP; a scan compares them at the cut-over
	foreign keySet // touched only by a notice of the target, so a difference is the write of another client
	refused map[key]error
	losses  losses // as of the last comparison of each key; a write of one touches it
	// observed has the keys that are being read from the source, and whether the stream has written them meanwhile.
	observed map[key]bool

	// trustsLengths says that this process knows all failures since the snapshot. The pass then compares
	// large keys by their length.
	trustsLengths bool
	expiringNames
}

// pass is the comparison of all keys: first those of the source, then those of the target.
type pass struct {
	begun, done bool
	steps       []passStep
	cursor      string
	keys, total int64
}

type passStep struct {
	db       int
	ofTarget bool
}

func newDoubts() doubts {
	return doubts{suspect: keySet{}, touched: keySet{}, large: keySet{}, foreign: keySet{},
		refused: map[key]error{}, losses: losses{}, expiringNames: newExpiringNames()}
}

// beginPass puts all keys in doubt.
func (d *doubts) beginPass() {
	d.pass, d.trustsLengths = pass{}, false
	d.suspect, d.touched, d.foreign, d.losses = keySet{}, keySet{}, keySet{}, losses{}
}

func (d *doubts) hasWork() bool {
	return !d.pass.done || len(d.suspect) > 0 || len(d.touched) > manyTouched
}

// expiringNames is a Bloom filter of the names that have had a deadline.
type expiringNames []uint64

func newExpiringNames() expiringNames { return make(expiringNames, filterBits/64) }

func filterPlaces(name string) [2]uint64 {
	h := xxhash.Sum64String(name)
	return [2]uint64{h % filterBits, h >> 32 % filterBits}
}

func (f expiringNames) expires(name string) {
	for _, at := range filterPlaces(name) {
		f[at/64] |= 1 << (at % 64)
	}
}

func (f expiringNames) mayExpire(name string) bool {
	at := filterPlaces(name)
	return f[at[0]/64]>>(at[0]%64)&(f[at[1]/64]>>(at[1]%64))&1 != 0
}

// observe notes which of the observed keys a command may write.
func (d *doubts) observe(c command) {
	if c.reach == flushes || c.reach == opaque {
		for k := range d.observed {
			d.observed[k] = true
		}
	}
	for _, k := range c.keys {
		if _, is := d.observed[k]; is {
			d.observed[k] = true
		}
	}
}

// doubt notes the keys that may differ although a command succeeds.
func (d *doubts) doubt(c command) {
	d.observe(c)
	if c.reach == opaque || c.name == "swapdb" || len(d.suspect)+len(d.touched) > mostDoubts {
		d.beginPass()
	}
	if c.reach == flushes {
		for k := range d.losses {
			d.touched[k] = struct{}{}
		}
	}
	for _, k := range c.keys {
		delete(d.foreign, k)
		if c.deadline > 0 || c.fieldDeadline > 0 || c.reach == expires {
			d.expires(k.name)
		}
		switch {
		case c.refused != nil:
			d.suspect[k] = struct{}{}
		case c.reach == replaces:
			delete(d.touched, k)
			delete(d.losses, k)
		case !c.agrees(), c.reach == combines, d.mayExpire(k.name), d.losses[k] != nil:
			d.touched[k] = struct{}{}
		}
	}
}

// fail notes commands that may not have taken effect.
func (d *doubts) fail(unit []command) {
	for _, c := range unit {
		if c.reach == flushes {
			d.beginPass()
		}
		for _, k := range c.keys {
			d.suspect[k] = struct{}{}
		}
	}
}

// clear notes that a key is equal on both sides.
func (d *doubts) clear(k key) {
	delete(d.suspect, k)
	delete(d.touched, k)
	delete(d.large, k)
	delete(d.foreign, k)
	delete(d.refused, k)
}

// mayDiffer reports whether a key can differ although only the move has written it.
func (d *doubts) mayDiffer(k key) bool {
	_, suspect := d.suspect[k]
	_, touched := d.touched[k]
	return suspect || touched || d.mayExpire(k.name)
}

// isDoubted reports whether more than the pass asks for a key.
func (d *doubts) isDoubted(k key) bool {
	_, suspect := d.suspect[k]
	_, touched := d.touched[k]
	return suspect || touched || !d.trustsLengths
}
