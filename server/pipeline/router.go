package pipeline

import (
	"strconv"

	"kvstore/server/command"
)

// router decides whether a client is sent to another node. The zero router is that of a client
// that sees one Redis.
type router struct {
	locate func(key []byte) (slot int, addr string) // Options.Redirect
	client *command.Session
}

func (r *router) redirects() bool { return r.locate != nil }

// serves reports whether a command on a key runs here, even without ASKING.
func (r *router) serves(key []byte) bool {
	if !r.redirects() {
		return true
	}
	_, addr := r.locate(key)
	return addr == ""
}

// crossSlot is Redis's error for a command whose keys no single node serves.
const crossSlot = "-CROSSSLOT Keys in request don't hash to the same slot\r\n"

// redirection returns MOVED if another node serves the keys, or CROSSSLOT if the keys are in several
// slots and this node does not serve all of them. It returns nil if the command runs here. After
// ASKING the next command always runs here.
func (r *router) redirection(args [][]byte, n, first, step int) []byte {
	if r.client.Asking {
		r.client.Asking = false
		return nil
	}
	slot, addr, several := 0, "", false
	for i := range n {
		at, to := r.locate(args[first+i*step])
		several = several || i > 0 && at != slot
		if slot = at; addr == "" {
			addr = to
		}
	}
	switch {
	case addr == "":
		return nil
	case several:
		return []byte(crossSlot)
	}
	text := strconv.AppendInt([]byte("-MOVED "), int64(slot), 10)
	text = append(append(text, ' '), addr...)
	return append(text, '\r', '\n')
}

// misrouted returns the error for keys that a redirecting node does not serve in a transaction, or nil.
// As in Redis Cluster, they must have one slot. Isolated commands follow the rules of redirection.
func (r *router) misrouted(cmd *command.Command, multi *command.Multi, args [][]byte) []byte {
	if !r.redirects() {
		return nil
	}
	slot, addr, several := -1, "", false
	eachKey(r.client.DB, cmd, multi, args, func(_ uint8, key []byte) {
		at, to := r.locate(key)
		several = several || slot >= 0 && at != slot
		if slot = at; addr == "" && !r.client.Asking {
			addr = to
		}
	})
	needsOneSlot := cmd.Atomic != nil || r.client.InMulti
	switch {
	case several && (addr != "" || needsOneSlot):
		return []byte(crossSlot)
	case addr != "":
		return []byte("-MOVED " + strconv.Itoa(slot) + " " + addr + "\r\n")
	}
	return nil
}
