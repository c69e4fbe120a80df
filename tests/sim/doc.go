// Package sim simulates a whole cluster in one process and checks it under faults. Real nodes run
// on a simulated network, disks and clock. Checkers verify the histories of their clients.
//
// # What is real
//
// Each machine runs node.Open with the commands of the server, and everything below:
// coordinator, replica, storage engine, gossip. If clients pipeline, it also runs package server
// with its sessions. These parts are simulated:
//
//   - the clock, by a testing/synctest bubble: time passes only while all goroutines wait
//   - the transport of messages (Network), whose pings follow the real rule of package ping
//   - the transport of gossip (package gossiptest)
//   - the file system (vfs.Mem), which loses unsynced data when the power fails
//
// The build tag invariants, which make test and ./replay set, turns on checks within the nodes; see
// package invariant. TestStrictRules exists only with it.
//
// # Events
//
// Deliveries, clients, replies and faults are events of one loop. The loop runs an event, waits
// until every goroutine of the cluster is blocked, and continues with the next event.
//
// If clients pipeline, machines have event loops (eventloop.go). An event then passes arriving data
// to the loop that reads the connection, which handles it in its next turn. With several loops
// (Pipelines.Loops), the loops receive all events of one instant together. A loop yields to the
// others before it sends to a peer, so another loop can overtake it between storing an object and
// sending it.
//
// # Clients
//
// A profile has either clients or pipeliners.
//
// A client (client.go) submits operations to nodes, mostly one at a time. Levels, mode and contexts
// vary. Each operation carries a tag by which the checks find the versions that it made.
//
// A pipeliner (pipeliner.go) is connected to a session of package server. It sends up to 16
// commands at once, and the next ones when it has all replies. It draws from all commands on keys
// (pipeliner_commands.go). Some keys are its own, others are shared by all pipeliners. When its
// connection ends, it reconnects at once, to the same machine or to another. When a machine stops
// or comes up, or the ring changes, pipeliners send additional commands.
//
// # A run
//
// A seed decides a Plan, the schedule of more than ten minutes. Clients work in a few rounds. Short
// faults strike around each round, and some faults last for minutes. Idle time is most of the cost
// of such a run, so seven of eight seeds gossip several times more slowly than a server.
// Connections still show which nodes are reachable. Seeds from FirstShort on leave the idle time
// out, and last half a minute (plan_short.go).
//
// Then all faults end, and no client reads or writes. All hints must be delivered, all replicas
// must become equal, and comparing them must settle every partition. At last the machines stop.
// Every minute, and at the end, the simulator inspects all disks (inspect.go).
//
// # Faults
//
// Fault lists all of them:
//
//   - Messages are lost, duplicated, reordered and delayed (MessageFaults).
//   - Network partitions separate two machines or two groups, in one direction or both.
//   - Processes are paused, stopped or killed: between any two disk operations, in the middle of a
//     turn, or by a power failure. After that, each unsynced page may be present or lost.
//   - A machine loses its power or its volume while another one is restarted (faults_lost_writes.go).
//   - The flushes of one log or of all are slow, and all machines lose their power together (faults_flushes.go).
//   - Disks are full, have bad sectors under tables, or flipped bits in tables, value tables, logs
//     and manifests. A disk is replaced by an
//     older image or by an empty one, and the replaced disk may return.
//   - Most copies are damaged at once after tombstones were collected, while the undamaged machines
//     are separated. The damaged copies can only be filled from each other (Ruin, faults_ruin.go).
//   - Clocks are wrong by minutes. All of them step by up to a year and back, together or one by one.
//   - Single connections stand still for a moment, and disks take long to store a ring
//     (Pipelines.Stall, Pipelines.RingSync). Nodes then serve by different rings.
//
// Scenes of their own make one machine ill (ill_test.go): its link is slow or loses packets, its disk is slow or
// hangs, its clock is wrong, its process is throttled, or it comes and goes. They check the progress of the others.
//
// Other scenes limit the processors (machine_processor.go), so that work takes simulated time. Their users arrive at a
// fixed rate, give up and retry (spike_test.go).
//
// The simulator also plays the operator or the service manager. It reacts when a node reports that
// it has to end, or does not start and names a repair (faults_disks.go, faults_bitrot.go).
//
// In some profiles the membership changes (Config.Members, members.go, members_operator.go):
//
//   - Machines join with an empty disk, hand over their partitions and leave, die for good and are
//     declared dead, are replaced, and get other weights.
//   - Plans are aborted and paused, and two operators plan at once.
//   - The planning node, or the source or target of a transfer, is killed at a given step
//     (KillDuringTransfer).
//   - A majority is lost for good, and an operator recovers the cluster by force
//     (members_majority.go).
//   - A third of these seeds also changes the replication factor (members_replication.go).
//
// When the faults end, the simulator also resumes paused transfers and commits waiting nodes.
//
// Machines may be distributed over data centres (Config.Centres, faults_centres.go). Faults then
// separate or kill whole data centres. In TestCentres they are distant and have their own primaries, which an
// operator switches off and on (apart.go). Pipeliners that stay in one of them keep all their guarantees.
// TestFollowers checks in which order the other data centres see the writes and messages of one client.
//
// In a quarter of the seeds, some machines speak the earlier protocol until they have restarted once or
// twice (Config.Earlier). The last of them finalizes the upgrade.
//
// In a quarter of the seeds, an operator doubles the partitions once or twice (members_double.go). The flag
// -double does that in all.
//
// A request to run an operation is never duplicated. Connections guarantee that it runs at most
// once.
//
// # Guarantees to clients
//
// Strict mode, with R and W at a majority: all commands on a key are linearizable, with their replies.
// TestStrict checks that with package linear, in runs of seconds in which leaders change all the time.
// TestStrictRules leaves out each rule of the protocol, and expects a wrong reply.
//
// Three of four seeds check GET, SET and DEL for the protocol of the default mode, where no fallback
// counts and no disk has lost data (profile_default.go).
//
// Sloppy mode: no acknowledged write is lost. A read may miss writes while the machines that hold
// them are unreachable. Once the faults have ended and the replicas are equal, each acknowledged
// write is either a sibling of its key or was replaced. The node that made the replacing version
// must have held the replaced one at that time, and the same must be true of the replacing version.
// Only two kinds of writes may remove earlier ones that they have not seen: the second attempt of an
// assignment, and a write that replaces a counter, a hash or their like (versions_removals.go).
//
// So two plain SETs on both sides of a network partition both remain. A GET returns the newer one,
// and the next plain SET replaces both. A value that an acknowledged write has replaced or deleted
// does not return.
//
// Pipeliners have stronger guarantees, because at most one machine is down at a time and the ring
// changes only by plan. In both modes, the commands of a connection take effect in the order in
// which they were sent. Only a command that got TIMEOUT, or lost its connection, may take effect
// later. No existing key is reported missing, and each increment counts exactly once. While all
// machines are up or restart in order, the commands of all connections are linearizable.
//
// # Invariants
//
// Each invariant is a function of the history, of the causal order (versions.go), and of the
// contents of the disks; see check.go, check_versions.go, inspect.go and check_linear.go. For each
// one, a test proves that the check can fail.
//
//   - linearizable: see above; also if faults make outcomes unknown
//   - fresh: with only R+W>N, no read returns a value that was certainly overwritten
//   - acknowledged: see above; every increment counts exactly once
//   - resurrected: no version is present at the end that an acknowledged write has replaced, and no write finds
//     a counter with increments that a deletion has seen
//   - written: every value that is read was written to that key before
//   - expired: no read returns a value after its deadline
//   - evicted: only a bounded cache evicts, and only keys that its policy allows, in no protected database; no
//     evicted version is read again or held at the end, and no older one appears (cache.go, TestEvictions)
//   - filters: a Bloom filter denies no acknowledged item (filters.go)
//   - outage: a full cache keeps 0.8 of its keys and a bounded size without one machine (TestCacheOutage)
//   - context: a write with a context replaces only versions that its client had seen
//   - siblings: no sibling had replaced another one
//   - collected: after a tombstone is collected, no replica holds a version that it deleted
//   - counted: the calendar on each disk has the deadlines of its keys, and in the end each node counts what it holds
//   - hints: a hint disappears only after its target holds the data, or after the hint was dropped
//     and counted; once all machines are up, all hints are delivered
//   - refused: a refused write is stored nowhere
//   - dots: no two versions have the same dot, and no disk holds a dot that no node issued
//   - terms: a version of a strict key has one value; a replica that votes has promised the terms of
//     its records, and its promise never falls
//   - converged: without reads, the replicas of an idle key hold the same bytes within two
//     comparison periods, and no other machine holds a foreign record
//   - fenced: a node that has met an incarnation of a peer accepts no earlier one, whichever disk
//     the peer starts with; a node has to end only if such a disk exists
//   - ring: no two rings have the same generation and epoch; a partition has N distinct holders
//     while there are N members, and each data centre has its share; at most one transfer of a
//     partition is in progress; nodes that a forced recovery excluded are not members
//   - quiescent: within minutes of the last fault all transfers have ended
//   - removal: the nodes remove one dead member at a time, and leave a member for each replica
//   - departed: a node that has left the ring holds no data
//   - protocol: no node gets a call that its protocol lacks
//   - nearby: while only the lines between data centres fail, no operation at local levels fails or waits for them
//   - available: every machine restarts, and every operation ends
//
// For pipeliners (check_own.go, check_shared.go), the replies are compared with those of a model
// that runs the commands on a map (check_model.go):
//
//   - order: replies to commands on keys of a single client equal those of the model
//   - numbers: every INCR counts once; while all machines are up, no two reply the same number
//   - winner: while all machines are up, only one SETNX succeeds
//   - missing: no existing key is reported missing
//   - shared: while all machines are up, there is an order of all commands on a key in which the
//     model gives their replies; it preserves the order of each connection
//   - unnoticed: while no machine fails, restarts and changes of the ring give no error to the clients
//     of machines that stay (scenario_planned.go)
//
// For scenarios (scenario.go):
//
//   - missing: while any replica is up, keys that no command changes give the same replies
//   - late: a command that got TIMEOUT takes effect before the client's next write, or never
//   - events: without faults, each key has the keyspace events of its commands and its deadline; a key
//     that was saved from its deadline never has the event expired
//
// For ordered pipelines (order_test.go):
//
//   - order: one order of all acknowledged commands agrees with each connection, with real time, and with
//     the values that were read
//   - repeated: a pipeline whose client gives up undoes nothing that the client then writes at another machine
//     (order_repeats_test.go)
//
// For subscribers (listener_gaps_test.go), also those that come and move during faults:
//
//   - heard: a subscriber gets each message from after its confirmation once, or is closed; it gets none from
//     before its command
//
// For pipeliners that send transactions over one slot and several (check_transactions.go):
//
//   - serializable: there is an order of whole transactions in which the model gives their replies;
//     after a fault, one with an unknown outcome may take effect key by key
//   - watched: EXEC never runs over a write that its client has not seen
//
// For hashes, sets, sorted sets and lists (TestElements):
//
//   - elements: acknowledged elements are there, removed ones are not, and increments count once; a
//     queue loses nothing, and in strict mode gives nothing out twice
//   - heads: the head of each collection agrees with the elements on its disk
//
// For a spike on limited processors (spike_test.go):
//
//   - capacity: 0.6 of it is served during the spike, and all requests five seconds later
//   - whole: a short pipeline whose client gives up runs whole or not at all, unless it is ordered and needs several steps
//
// For all types (TestResets):
//
//   - reset: a write that timed out brings back nothing that a later acknowledged command has removed
//
// # Reproducing a failure
//
// A seed decides the IDs of the nodes, the faults, the operations, the values, and the delay or loss
// of the n-th message of each link. Built by ./replay, it also decides the choices of the
// Go runtime: the order of goroutines, timers and maps, the case of a select, and math/rand. So the
// run repeats exactly, with the same commit and Go release. make replay checks that, and prints a
// fingerprint of each run.
//
// Nothing preempts a goroutine in such a run. Instead the goroutines of nodes yield at locks and at
// atomic operations, as often as the seed says. -interleaving=N gives a schedule another order of
// goroutines. Simulated code must not range over a map of more than eight pointers, whose order
// depends on their addresses.
//
// Plain go test repeats only the schedule, so a failure may not occur again. Try the printed command
// with several values of -interleaving then.
//
// Shrink reduces a failing seed: it removes faults, clients, operations, keys and time as long as
// the run still fails. The test prints the result as one command. -log=FILE adds the logs of the
// nodes.
package sim
