package collection

// editCopies is how often an edited element is held: in the log, in a page, in the batch and in messages.
const editCopies = 6

// Require ends the run of the operation with err, unless that is nil; see Try.
func Require(err error) {
	if err != nil {
		abort(err)
	}
}

// EditMemory returns about the bytes that storing and sending the edits will take.
func (c *Copy) EditMemory() int { return (editCopies - 2) * len(c.log) }
