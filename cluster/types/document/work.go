package document

import "fmt"

// The limits.
const (
	// MaxDepth is the number of arrays and objects within each other that Redis takes. It also bounds the
	// nesting of a path.
	MaxDepth = 128
	// MaxSize bounds a compact document, which each write stores and sends whole.
	MaxSize = 16 << 20
	// MaxText bounds a text with spaces, and a reply, which can repeat values.
	MaxText = 4 * MaxSize
	// MaxPath bounds the bytes of a path.
	MaxPath = 16 << 10
	// MaxMatches bounds the values that one step of a path finds.
	MaxMatches = 1 << 20

	// A command may take baseSteps, and stepsPerByte for each byte of its document and values. A step is about
	// the time to pass one byte.
	baseSteps, stepsPerByte = 16 << 20, 64
	// A command that asks much may take more: a pass of the document for each byte of its paths, and for each
	// instruction of its patterns. mostAsked bounds these steps by those that the largest document has anyway.
	mostAsked = stepsPerByte * MaxSize
	// valueSteps is the cost of a value beside its bytes.
	valueSteps = 8
	// payEvery is the number of steps between two calls of Host.Pay.
	payEvery = 16 << 10
)

// Error says why a text, a path or a change is refused.
type Error string

func (e Error) Error() string { return string(e) }

// The errors of the limits.
const (
	ErrDepth   Error = "a JSON document may have 128 levels: recursion limit exceeded"
	ErrSize    Error = "a JSON document may have 16 MiB"
	ErrReply   Error = "the reply is larger than 64 MiB"
	ErrMatches Error = "a JSON path may match 1048576 values"
	ErrWork    Error = "the JSON path takes too much work for this document"
)

// Abort ends the function that Try runs.
func Abort(format string, args ...any) { panic(Error(fmt.Sprintf(format, args...))) }

// Try runs fn, and returns the Error that has aborted it, if any.
func Try(fn func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case Error:
			err = r
		default:
			panic(r)
		}
	}()
	fn()
	return nil
}

// Host is where a Work runs. Its methods may end the work by a panic of their own.
type Host interface {
	// Pay gets the steps so far, from time to time.
	Pay(steps int)
	// Reserve comes before an allocation.
	Reserve(bytes int)
}

// Work is the work of one command on one document. It must not be used concurrently.
type Work struct {
	Host Host // may be nil

	text                 []byte
	made, spare          []byte // the results of the last two calls of Apply
	steps, paid, allowed int
	asked                int // passes of the document
	unreserved           int
}

// Open chooses the document to which nodes refer.
func (w *Work) Open(compact []byte) {
	w.text, w.allowed = compact, max(w.allowed, stepsPerByte*len(compact))
}

func (w *Work) spend(steps int) {
	w.steps += steps
	if w.steps-w.paid >= payEvery {
		w.pay()
	}
}

func (w *Work) pay() {
	if w.steps > baseSteps+max(w.allowed, min((stepsPerByte+w.asked)*len(w.text), mostAsked)) {
		panic(ErrWork)
	}
	w.paid = w.steps
	if w.Host != nil {
		w.Host.Pay(w.steps)
	}
}

// reserve sums up small allocations, of which a path can cause a million.
func (w *Work) reserve(bytes int) {
	const least = 16 << 10
	w.unreserved += bytes
	if w.Host != nil && w.unreserved >= least {
		w.Host.Reserve(w.unreserved)
		w.unreserved = 0
	}
}

// Grow makes room for more bytes of a reply.
func (w *Work) Grow(b []byte, more int) []byte {
	size := len(b) + more
	if size > MaxText {
		panic(ErrReply)
	}
	if w.spend(more); size <= cap(b) {
		return b
	}
	size = max(size, min(2*cap(b), MaxText), 64)
	w.reserve(size)
	return append(make([]byte, 0, size), b...)
}
