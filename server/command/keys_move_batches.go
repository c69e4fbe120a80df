package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/storage/budget"
)

// A collection that is too large for a transaction is copied in batches, each a write of its own. Other
// clients see the destination grow. So the destination must be new, and the copy ends when another
// client changes either key. The source goes last, so a failure loses nothing.

const textNeedsBatches = "a collection above 128 MiB cannot be copied within a transaction or script"

var (
	errNeedsBatches     = errors.New(textNeedsBatches)
	errLargeDestination = errors.New("a collection above 128 MiB cannot replace a key, nor can one that exceeds the memory budget; delete the destination first")
	errCopyDisturbed    = errors.New("one of the keys has changed")
)

// NeedsBatches reports whether the outcome of an Isolated command asks to run it without a transaction, with
// Session.InBatches. What fits into memory depends on the elements and on each node, so only an attempt tells.
func (c *Command) NeedsBatches(reply []byte, err error) bool {
	if !slices.Contains(c.WaitOps, opFetchBatch) {
		return false
	}
	if err != nil {
		reply = AppendError(nil, err)
	}
	says := func(why error) bool { return bytes.Contains(reply, []byte(why.Error())) }
	isTooMuch := says(errNeedsBatches) || says(budget.ErrShort) || says(budget.ErrTooLarge)
	return isTooMuch && !bytes.HasPrefix(reply, []byte("-TIMEOUT"))
}

// isWorthBatches reports whether a lack of memory may be due to the size of a collection. The copy of a smaller
// one stays atomic, and fails until other requests have ended.
func isWorthBatches(col *collection.Copy) bool {
	const share = 32
	return col.Len() > 1 && int64(col.Bytes()) > budget.Room()/share
}

// isTooLarge reports whether fetched data has an error in place of its elements.
func isTooLarge(fetched []byte) bool {
	return hasElements(fetched) && !hasSiblings(fetched) && !packed(fetched[fetchedHead:]).kind().IsCollection()
}

// opFetchBatch is opPackBatch for a key whose version is still Args[1]. Otherwise it replies with nothing.
// Like mover.fetch it runs at the soft primary.
var opFetchBatch = &op.Op{Name: "move-fetch-batch", Write: true, Run: func(c *op.Call) {
	switch {
	case !hasVersion(c, c.Args[1]):
	case c.Type() == op.Hash:
		packFields(c)
	default:
		packBatch(c)
	}
}}

// packFields is packBatch for a hash whose expired fields may be removed between two batches. That shifts the
// indexes, so the batch begins after the name in the last argument.
func packFields(c *op.Call) {
	col := c.Collection(op.Hash)
	col.SetTime(0)
	from, n := parseIntPair(c.Args[0])
	if from > 0 {
		from = col.IndexAfter(c.Args[len(c.Args)-1])
	}
	c.Out = fillBatch(packedFor(op.Hash, col), col.Stored(from, min(n, batchElements)))
}

// opStoreBatch adds the packed elements in Args[1], and replies whether it has. Args[2] is a pair: the
// length that the key must have, and its deadline. An empty batch is the last, and has the event Args[0].
var opStoreBatch = &op.Op{Name: "move-store-batch", Write: true, Run: func(c *op.Call) {
	batch := packed(c.Args[1])
	length, deadline := parseIntPair(c.Args[2])
	switch {
	case !c.Exists && (length == 0 || batch.hasDeadlines()): // fields that expire change the length
		batch.replace(c)
	case copiedType(c) == batch.kind() && (c.Collection(batch.kind()).Len() == length || length > 0 && batch.hasDeadlines()):
		batch.addTo(c.Collection(batch.kind()))
	default:
		replyBool(c, false)
		return
	}
	if c.Expire(int64(deadline)); len(batch) == 1 {
		notifyMove(c)
	}
	replyBool(c, true)
}}

// putBatches is mover.put for the collection Args[1], of which only deadline and version were fetched.
func putBatches(ctx context.Context, c *Ctx, event string, db uint8, key, fetched []byte, nx bool) (bool, error) {
	version, deadline, _ := parseFetched(fetched[:fetchedHead])
	var last []byte // the name of the last element
	for copied, mayShrink := 0, false; ; {
		batch, err := c.Do(ctx, opFetchBatch, c.Session.DB, c.Args[1], appendIntPair(nil, copied, batchElements), version, last)
		if err != nil || len(batch) == 0 {
			return false, unfinishedCopy(err)
		}
		if mayShrink && !packed(batch).hasDeadlines() { // the source has lost its last such field, but that has been counted
			batch = packed{batch[0] | packedDeadlines}.addAll(packed(batch).all())
		}
		mayShrink = packed(batch).hasDeadlines()
		reply, err := c.Do(ctx, opStoreBatch, db, key, []byte(event), batch, appendIntPair(nil, copied, int(deadline)))
		switch stored, _ := replyNumber(reply); {
		case err != nil || stored == 0 && copied > 0:
			return false, unfinishedCopy(err)
		case stored == 0 && nx:
			return false, nil
		case stored == 0:
			return false, errLargeDestination
		case len(batch) == 1:
			return true, nil
		}
		for e := range packed(batch).all() {
			copied, last = copied+1, e.Name
		}
	}
}

// unfinishedCopy does not wrap its cause, whose error code may promise that nothing was written.
func unfinishedCopy(cause error) error {
	return fmt.Errorf("the copy of a large collection has stopped; the source remains, and the destination may have some of its elements (%v)",
		cmp.Or(cause, errCopyDisturbed))
}
