package command

import (
	"iter"
	"math"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/server/spool"
	"kvstore/storage/vary"
)

// The result of a command on several keys is a sequence of elements, which is computed while it is
// read. A long reply waits on the disk, from where its client gets it in pages. A result that is stored,
// or is part of a reply to EXEC or of a script, has to fit into memory.

// result is such a sequence. It can be read once, and ends early when the call fails. The reader may keep
// the elements.
type result = iter.Seq[collection.Element]

const (
	// maxResult bounds a result in memory, in the measure of collection.Copy.Bytes.
	maxResult          = collection.MaxEdit
	textResultTooLarge = "ERR the result is larger than 128 MiB, the limit of a command that stores it or runs in a transaction or script"
	// memberOverhead is the least that a stored element takes beside its name and value.
	memberOverhead = 22
	// allElements is more elements than any result has.
	allElements = math.MaxInt
)

// fits fails the call if it has to hold a result of more than one element and too many bytes.
func (c *keysCall) fits(elements, bytes int) bool {
	return c.require(c.streams || elements <= 1 || bytes <= maxResult, textResultTooLarge)
}

// bounded ends a result as soon as it does not fit.
func (c *keysCall) bounded(r result) result {
	return func(yield func(collection.Element) bool) {
		n, size := 0, 0
		for e := range r {
			if n, size = n+1, size+len(e.Name)+len(e.Value)+memberOverhead; !c.fits(n, size) || !yield(e) {
				return
			}
		}
	}
}

// sorted returns the first elements of a result by an order, at most so many.
func (c *keysCall) sorted(r result, compare func(a, b collection.Element) int, first int) result {
	return func(yield func(collection.Element) bool) {
		s := c.ctx.Env.Spool.NewSorter(compare, first)
		defer s.Close()
		for e := range r { // a run that has read so much that it needs the disk is detached
			if !c.succeeds(s.Add(e)) {
				return
			}
		}
		if !c.failed() {
			c.succeeds(s.Each(yield))
		}
	}
}

// inBatches yields a result in batches. The loop may change a batch.
func inBatches(r result) iter.Seq[[]collection.Element] {
	return func(yield func([]collection.Element) bool) {
		var batch []collection.Element
		size := 0
		for e := range r {
			if batch, size = append(batch, e), size+len(e.Name); len(batch) < batchElements && size < batchBytes {
				continue
			}
			if !yield(batch) {
				return
			}
			batch, size = batch[:0], 0
		}
		if len(batch) > 0 {
			yield(batch)
		}
	}
}

// oneByOne is the reverse of inBatches.
func oneByOne(batches iter.Seq[[]collection.Element]) result {
	return func(yield func(collection.Element) bool) {
		for batch := range batches {
			if slices.ContainsFunc(batch, func(e collection.Element) bool { return !yield(e) }) {
				return
			}
		}
	}
}

// store replaces a key by a result of the command's type, and replies with its length.
func (c *keysCall) store(key []byte, event string, r result) {
	c.storePacked(key, event, pack(c.kind, c.bounded(r)))
}

// replyResult replies with a result. header begins the reply for a number of elements.
func (c *keysCall) replyResult(r result, as format, header func(n int)) {
	var first, page []byte
	var rest *spool.File
	n := 0
	for e := range c.bounded(r) {
		switch page, n = as(page, e), n+1; {
		case !c.streams || len(page) < vary.ReplyPage.Or(op.ReplyPage):
		case first == nil:
			first, page = page, nil
		default:
			rest, page = c.spool(rest, page), page[:0]
		}
		if c.failed() {
			break
		}
	}
	if rest != nil && len(page) > 0 {
		rest, page = c.spool(rest, page), nil
	}
	if c.failed() || rest != nil && !c.succeeds(c.ctx.Tx.continueIn(rest)) {
		rest.Close()
		return
	}
	header(n)
	c.Out = append(append(c.Out, first...), page...)
}

// spool appends a page to a file, which it creates if that is nil.
func (c *keysCall) spool(f *spool.File, page []byte) *spool.File {
	if f == nil && c.succeeds(c.ctx.Tx.Detach()) {
		var err error
		f, err = c.ctx.Env.Spool.Create()
		c.succeeds(err)
	}
	if !c.failed() {
		c.succeeds(f.Append(page))
	}
	return f
}
