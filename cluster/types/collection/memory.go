package collection

// editCopies is how often an edited element is held: in the log, in a page, in the batch and in messages.
const editCopies = 6

// Require ends the run of the operation with err, unless that is nil; see Try.
func Require(err error) {
	if err != nil {
		abort(err)
	}
}

// EditMemory returns about the bytes that storing and sending the edits will take. It returns 0 until the
// edits have grown by a quarter since its last result. Otherwise each command of a transaction would reserve
// for all earlier ones again, and wait for their promises to fade.
func (c *Copy) EditMemory() int {
	if len(c.log) < c.reported+c.reported/4 {
		return 0
	}
	c.reported = len(c.log)
	return (editCopies - 2) * len(c.log)
}
