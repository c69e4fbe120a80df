// Package collection reads and edits one replica's copy of a hash, set, sorted set or list. Package
// vclock says how elements merge; this package keeps them in order, and finds them.
//
// # Layout
//
// A small collection is one record, the head: a vclock.Object with all elements. A large one is a
// B+tree whose root is in the head and whose other pages are records of their own. The reference to
// a page carries the weight of everything below it:
//
//	number of living elements   finds an index or a rank, and skips removed elements
//	digest                      compares ranges with another replica, and verifies the page
//	time of the oldest value    finds the elements that a cleared context may cover
//	time of the oldest removal  finds the tombstones that the horizon has passed
//
// A second tree, the index, orders the members of a sorted set by score, and fields by deadline. A list has
// its outermost leaves in the head. The shape of the trees is local to a replica. Every access is a read of single records, so nothing walks
// over deletions in the engine.
//
// # The life of a write
//
//	Open        a working copy over the key's object; nothing is read yet
//	Try         runs the command: Select, then Put, Remove, Push and the like, on pages in memory
//	Seal        adds the event to the object, and brings its summary and root up to date
//	Changes     the pages to store in one batch with the object
//	AppendPart  what the other replicas merge: the head and the edited elements
//
// Between BeginBulk and EndBulk, edits enter the trees a leaf at a time.
//
// Methods that read pages return no error. They abort the function given to Try, which returns the
// error. The working copy and its object are unusable then, and nothing was stored.
//
// Split, Digest and Read let two replicas find and exchange the ranges in which they differ.
//
// A Copy must not be used concurrently.
//
// # In a node
//
//   - Write. The operation edits a working copy (Call.Collection). One batch stores the head and the changed
//     pages, and the other replicas merge a part (replica/collection.go). An operation that misses a page in
//     memory is aborted, and runs again on a worker.
//   - Read. Replicas compare heads. Reads that need the disk, another node or a long reply become queries on
//     a snapshot (writes/query.go).
//   - Several keys. A transaction reads them in batches (command/elements_result.go). A long reply waits in a
//     file of that node, from which the client's node fetches pages with a op.Ticket.
//   - Repair. Hints, comparison, fill, transfer and quorums all compare digests of ranges and send the ranges
//     that differ (replica/exchange.go). A damaged collection gives up its lost pages and is filled
//     (replica/collection_repair.go).
//   - Delete. DEL replaces the head, and a sweeper deletes the pages (replica/collection_sweep.go).
package collection
