package coordinator

import "time"

// The limits inside the layers, as the tests of whole requests expect them.
const (
	hedgeFree     = 10
	hedgeShare    = 20
	hedgeBelow    = 8192
	maxBatchReads = 512
	syncHead      = 18
	replyIdle     = time.Minute
	rereadHedge   = 20 * time.Millisecond
)
