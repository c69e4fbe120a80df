package values

import "math/bits"

const (
	// A window is at least a page of the system. Beyond maxWindow, disks get little faster.
	minWindow, maxWindow = 4 << 10, 128 << 10
	// The windows of all tables together take at most one of this many parts of the memory.
	windowParts = 8
)

// Window returns the part of its table that a scan should load together with a block.
//
// A scan reads many value tables in turns, and each one in order. The system would read far ahead in each of them,
// and drop most of that before its turn. So the windows of these tables together fit into the memory, given in bytes.
// They are aligned, so neighbouring blocks ask for the same one.
func (b Block) Window(tables int, memory int64) (offset, length int64) {
	share := min(max(memory/windowParts/int64(tables), minWindow), maxWindow)
	size := int64(1) << (bits.Len64(uint64(share)) - 1)
	offset = int64(b.Offset) / size * size
	end := (int64(b.Offset) + int64(b.Length) + size - 1) / size * size
	return offset, end - offset
}
