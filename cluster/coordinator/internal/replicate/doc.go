// Package replicate makes the next version of a key, and brings it to W replicas. Single writes, the partitions of
// transactions and journals all use it.
//
// A write owns a Target and a Command, and lends them to a Replication and a Runner:
//
//  1. Replication.Choose decides which replicas and fallbacks are to acknowledge.
//  2. Under the key's lock, the Runner runs the command and adds its event. The write stores the object.
//  3. Replication.Start sends a Payload. Nodes that fail are replaced by fallbacks, or get hints.
//  4. The write gets one Outcome, on any goroutine.
//
// One goroutine at a time uses a Runner, and a Replication that has not started.
//
// A copy that has to be flushed counts only then, also the local one; see flush.go.
//
// # Data centres
//
// An object crosses a link once for each data centre. One replica there is the relay, which passes the object on,
// and keeps hints for the others. All of them acknowledge to the soft primary. local_one and local_quorum count the
// data centre of the client's node, each_quorum every one.
//
// If the write waits for a data centre, its other replicas get the object directly when the relay refuses, is lost,
// or is late. If not, the write neither counts those replicas nor asks fallbacks for them, and a full line gives it
// a hint. In both cases package outbox watches that the object arrives. One hint stands for a whole data centre.
//
// # Invariants
//
// A replication succeeds only with its quorum, and does not start while it waits. Each strict record that counts as
// unacknowledged stops doing so once.
package replicate
