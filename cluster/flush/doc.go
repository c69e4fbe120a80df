// Package flush lets output wait for the disk, while all other work of the node goes on.
//
// # The rule
//
// An answer waits for the disk, and a request does not. Each answer waits only for the Position in the log that it
// vouches for. The leader of a write counts its own copy like that of any replica, after its flush:
//
//	leader     store ── Replicate ─┬─ flush ── own copy counts ─┬─ any two copies: the reply
//	followers                      └─ store ── flush ── answer ─┘
//
// So a write waits for one flush. A read waits for the last write of its key, which is mostly on the disk already.
//
// With fsync=always each answer waits. With everysec only the messages of a transaction on several partitions do,
// which ask for Flusher.Now; see package journal. A nil Flusher stands for fsync=never.
//
// # The life of a wait
//
// Await registers a Waiter. The flush begins with the next EndTurn, so all work of a turn shares it. Run calls the
// waiters afterwards, and then ends a turn of its own. A message needs no waiter: package rpc holds it until
// Passed has reached its position.
//
// If the log refuses a flush, all waits end with its error, and held messages pass. The owner of the output then decides
// whether it may leave; see node.Requests.CommitFailedSince.
//
// Each wait belongs to a request or a message, whose bounds limit their number. All methods may be called concurrently.
package flush
