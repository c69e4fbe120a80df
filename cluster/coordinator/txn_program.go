package coordinator

import (
	"errors"
	"fmt"

	"kvstore/cluster/op"
)

// maxTxnLoaded bounds the bytes of the records that a transaction reads at one node.
const maxTxnLoaded = 2 * op.MaxTxnBytes

// maxSharedKey is the length of a key that every store takes. A store refuses a longer one only during
// the commit, when other nodes store their effects.
const maxSharedKey = 64 << 10

var errLongKey = errors.New("a key exceeds 64 KiB; nothing was written")

// Errors that void a run of a transaction. Nothing was stored, and it runs again.
var (
	errConflict = errors.New("a key of the transaction is in use or has changed")
	// errRefused: the run gives way, because a lead is refused. It travels as errConflict with the flag wire.Refuses.
	errRefused  = errors.New(errConflict.Error())
	errPeerLost = fmt.Errorf("%w: the soft primary of a key does not answer", op.ErrNoQuorum)
)

// errDetach voids a run under locks. The next one has a goroutine.
var errDetach = errors.New("the transaction has to wait, which an event loop cannot")
