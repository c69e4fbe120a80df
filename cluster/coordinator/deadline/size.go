package deadline

import (
	"time"

	"kvstore/cluster/op"
)

// transferRate is the rate in bytes per second for which a large request gets time on top of its
// timeout. A node that is slower, with three copies to make, has other problems.
const transferRate = 8 << 20

// TransferTime returns the additional time for a request of a size.
func TransferTime(size int) time.Duration {
	if size <= op.Large {
		return 0
	}
	return time.Duration(size) * time.Second / transferRate
}

// TimePerKey is added to leases and to timeouts, for transactions with very many keys.
const TimePerKey = 50 * time.Microsecond

// ElementTime returns the additional time for a write of n elements. Each may cost every replica a
// page, which takes far longer than the transfer of its bytes.
func ElementTime(n int) time.Duration {
	const few = 1024
	return time.Duration(max(n-few, 0)) * TimePerKey
}

// SizeTime returns the additional time for a command with so many bytes and arguments.
func SizeTime(size, args int) time.Duration { return TransferTime(size) + ElementTime(args) }
