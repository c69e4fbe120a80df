package coordinator

import (
	"context"
	"errors"
	"fmt"
)

// Step is one operation of a transaction.
type Step struct {
	Op    *Op
	DB    uint8
	Proto uint8
	Key   []byte
	Args  [][]byte
	Out   []byte // the reply is appended
	Found bool   // the key existed before the step
}

// Tx is one run of a transaction, as its program sees it. After a method has returned an error, the
// run is void: the program must return, and neither its reply nor its effects count.
type Tx interface {
	// Do runs steps on working copies of their keys. Steps on one key run in order, and each sees the
	// effects of earlier ones. Keys and arguments are borrowed until Do returns.
	Do(steps []Step) error
	// Detached reports whether the run has a goroutine of its own. Otherwise it holds locks on an
	// event loop, and must be short.
	Detached() bool
	// Detach returns an error unless the run is detached. The next run is detached then.
	Detach() error
	// Flush calls flush, which empties a database at all nodes, or all databases if db is negative. The run
	// keeps its keys, and loses its effects there. From then on the only error of the transaction is
	// ErrTimeout. repeatable says that the program has read nothing so far, except by Do.
	Flush(db int, repeatable bool, flush func() error) error
	// Discard drops all effects of the run. Its reply counts.
	Discard()
	// CommitLast has the soft primary of a key commit only after all other nodes have. A failure then
	// cannot lose what the run moves out of that key.
	CommitLast(db uint8, key []byte)
	// Redo gives a key a step that runs if the commit leaves it unknown whether the key has its effects.
	// The step must reply only if the key has them afterwards, exactly once. A program calls Redo for
	// all its keys or for none. Key and arguments must stay valid.
	Redo(s Step)
	// AfterCommit has fn called once the effects of this run are acknowledged. fn must not block.
	AfterCommit(fn func())
	// Continue keeps the rest of a long reply at this node, and returns the ticket with which the client's
	// node reads it (Coordinator.Rest). Unless it fails, it takes over the pages. A run may call it once.
	Continue(rest Pages) (Ticket, error)
	// Context ends when the node stops.
	Context() context.Context
}

// Programs interprets the arguments of transactions.
type Programs interface {
	// Keys calls fn for each key that the program declares. open says that the program may use other
	// keys, and may run for long. If it is read-only, the request's W is the level of its reads.
	Keys(args [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool)
	// Run runs the program once, and appends its reply to out.
	Run(tx Tx, levels Levels, args [][]byte, out []byte) []byte
}

// SetPrograms sets the interpreter of transactions. Until then this node runs none.
func (c *Coordinator) SetPrograms(p Programs) { c.txns.programs.Store(&p) }

// Transaction is the Op of a request whose arguments are a program. The program runs at the soft
// primary of the request's key, or at this node if the key is nil. The request neither follows another
// one (Request.After), nor may it be followed.
var Transaction = &Op{Name: "transaction", Write: true}

// Limits of a transaction at each node. The node stores all effects in one batch under the locks of
// their keys, and sends those of a partition in one message.
const (
	MaxTxnKeys   = 250_000
	MaxTxnBytes  = DefaultMaxValue + 512<<10 // of effects
	maxTxnLoaded = 2 * MaxTxnBytes           // of the records that it has read
)

// maxSharedKey is the length of a key that every store takes. A store refuses a longer one only during
// the commit, when other nodes store their effects.
const maxSharedKey = 64 << 10

var errLongKey = errors.New("a key exceeds 64 KiB; nothing was written")

// ErrTxnTooLarge refuses a transaction that exceeds a limit. Nothing was written.
var ErrTxnTooLarge = fmt.Errorf("a transaction or script may use %d keys, write %d MiB and read %d MiB; nothing was written",
	MaxTxnKeys, DefaultMaxValue>>20, 2*DefaultMaxValue>>20)

// ErrContended ends a transaction whose keys other clients have held or changed each time. Nothing was
// written.
var ErrContended = errors.New("other clients kept using the keys of the transaction or script")

// Errors that void a run of a transaction. Nothing was stored, and it runs again.
var (
	errDetach   = errors.New("the transaction has to wait, which an event loop cannot")
	errConflict = errors.New("a key of the transaction is in use or has changed")
	errPeerLost = fmt.Errorf("%w: the soft primary of a key does not answer", ErrNoQuorum)
)
