package coordinator

import (
	"context"
	"errors"
)

// ErrOldMember refuses a request that needs a newer protocol than some member speaks.
var ErrOldMember = errors.New("this command is not available until every node of the cluster is upgraded")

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
	// Discard drops all effects of the run. Its reply counts.
	Discard()
	// AfterCommit has fn called once the effects of this run are acknowledged. fn must not block.
	AfterCommit(fn func())
	// Context ends when the node stops.
	Context() context.Context
}
