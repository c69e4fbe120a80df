package command

import (
	"slices"
	"time"
)

// FenceWithin bounds the wait of CLIENT PAUSE and CLIENT KILL for the writes under way.
const FenceWithin = 5 * time.Second

// fence has the reply wait for the writes of the killed clients, or with nil for those of all.
func (c *Ctx) fence(killed []uint64) {
	holds := c.Env.Clients.Fence(killed)
	holdsElsewhere := !slices.ContainsFunc(c.Answers, Answer.isError)
	c.Fence = func() (failure []byte) {
		if holds() && holdsElsewhere {
			return nil
		}
		return []byte("-TIMEOUT the command is in force, but earlier writes of clients have not ended\r\n")
	}
}

func (a Answer) isError() bool { return a.Body[0] == '-' }
