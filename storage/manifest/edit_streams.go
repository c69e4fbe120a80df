package manifest

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
)

// tagApplied is the tag of a stream's applied index; see the package comment.
const tagApplied byte = 19

func (e *Edit) appendApplied(dst []byte) []byte {
	if len(e.Applied) == 0 {
		return dst
	}
	for _, stream := range slices.Sorted(maps.Keys(e.Applied)) {
		dst = binary.AppendUvarint(append(dst, tagApplied), uint64(stream))
		dst = binary.AppendUvarint(dst, e.Applied[stream])
	}
	return dst
}

func (e *Edit) decodeApplied(d *decoder) {
	stream, index := d.uvarint(), d.uvarint()
	if stream > math.MaxUint16 {
		d.failed = true
	}
	if e.Applied == nil {
		e.Applied = map[uint16]uint64{}
	}
	e.Applied[uint16(stream)] = index
}
