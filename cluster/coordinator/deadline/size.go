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

// ArrivingWait is how long a request waits after its deadline for more of an answer that is
// arriving.
const ArrivingWait = 100 * time.Millisecond
