// Package chaos injects faults into a real cluster while real clients use it. It checks that no
// acknowledged write is lost and no deleted value returns.
//
//	make chaos                                       ten minutes, plus the time for the checks
//	go test ./tests/chaos -run . -for=2m -seed=7     two minutes, with the faults of seed 7
//	KVTEST_BINARY=old go test ./tests/chaos -run .   tests another program instead of building one
//
// Each node runs on its own host (package lab). Clients run on another host and speak the Redis
// protocol. Each uses connections to two nodes, and replaces a connection that fails or gets no
// reply by one to another node. There are six tests:
//
//   - TestChaosPipelines takes 7/16 of the time. Clients pipeline through all nodes of clusters of
//     three and of five nodes, while nodes join, leave and restart.
//   - TestChaos takes a quarter. Five nodes (N=3 R=2 W=2) have faults of the network, processes and
//     disks.
//   - TestChaosGaps takes a sixteenth. It reports how long strict keys are unavailable after kill -9
//     of one of three nodes, and after its network falls silent.
//   - TestChaosProfile takes a further sixteenth. Three nodes with the default profile are killed in
//     turn, and then grow to five.
//   - TestChaosGrowing takes an eighth. A cluster grows one by one from three to six nodes and
//     shrinks again, while kill -9 strikes the nodes involved.
//   - TestChaosCentres takes an eighth. Two data centres with three nodes and replicas each are 20
//     ms apart. One of them is lost and returns.
//
// The last two tests run in rounds of about a minute and half a minute. They run as many rounds as
// fit, and at least one. If there is less time than bigRound, that round is small.
//
// # Pipelines
//
// In TestChaosPipelines each node has four event loops. One disturbance follows another: a node
// joins, leaves, changes its weight, restarts in order, is killed, or is paused. The longest pause
// makes other nodes consider it dead (pipelines_faults_linux.go).
//
// Clients send several commands in one write and do not wait in between. Some clients have their
// own keys (pipelines_owner.go). Each reply about such a key must equal that of a model of Redis,
// whatever happens to the nodes:
//
//   - mixed: random commands on a few keys
//   - pairs: all pairs of writes to one key; the second must take effect last
//   - sets: several SETs of one key; the last must win
//   - stock: reads and conditional writes of many long-lived keys
//
// Other clients compete for the same keys (pipelines_contest.go), which are new in each round:
//
//   - numbers: INCR. Each reply is a different number, and the numbers of one client increase.
//   - takings: INCR beside GETSET, GETDEL and SET GET. The taken values and the final value add up
//     to the number of increments. This contest runs alone, after all others.
//   - resets: INCR beside SET. The increments after each SET count from its value.
//   - winners: SETNX and SET NX. Only one client sets the key.
//   - log: APPEND. The value contains every appended piece at the offset of its reply.
//
// These guarantees hold only while no node is down and no node considers another down
// (docs/use/dynamo.md, The promise of dynamo). The logs of the nodes tell when that was
// (pipelines_absence.go). Violations at other times are counted and do not fail the test. But no
// increment may ever be lost; the end of the test checks that.
//
// A command that got TIMEOUT, or lost its connection, may take effect later or never, so its keys
// are not used again. A refused command has written nothing.
//
// -disturb=join,weight selects the disturbances, and -clients=numbers,log the clients. Use them to
// reproduce a failure sooner.
//
// # Workloads of single commands
//
// The other tests run these workloads concurrently. They differ in what is checked:
//
//   - registers: several clients GET, SET and DEL the same few keys in strict mode. The history of
//     each key must be linearizable (porcupine). New keys replace the old ones every few seconds,
//     which keeps histories short.
//   - strict keys: counters, compare-and-set, locks, collections, scripts and transactions. Every
//     reply must be linearizable, so no two increments return the same number (package linear).
//   - locks: clients take a lock, read its fencing number, write to a resource, extend the lock and
//     release it. Some stand still until it has expired. The resource refuses lower numbers, and must
//     never have to refuse a holder whose lock lasts. These replies must be linearizable too.
//   - sets: each element is a separate key that is set once, and some elements are deleted later.
//     At the end every acknowledged element exists unless it was deleted, and no element exists
//     whose deletion was acknowledged.
//   - owners: each client sets and deletes keys that no other client writes. At the end a key has
//     the state after the last acknowledged operation, or after an operation with an unknown
//     outcome.
//   - counters: INCR. At the end a counter is at least the number of acknowledged increments. It is
//     at most that number plus the increments with an unknown outcome.
//
// The first three workloads are strict. With the profile dynamo the others are sloppy, so fallbacks
// answer for nodes that are down. In that mode a DEL that replies 0 may have missed an existing
// value, and counts as unknown.
//
// Some errors guarantee that nothing was written. The checks verify that such a value is never
// read.
//
// # Faults
//
// The seed decides the kinds, places and times of the faults (plan.go):
//
//   - kill -9, an orderly restart, or SIGSTOP
//   - a node without network in one or both directions, a cut between two nodes, or a network
//     partition
//   - slow and lossy links
//   - a full disk
//
// One or two faults strike at a time, with pauses between them. A seed always gives the same
// schedule, but the processes may react differently.
//
// # Growing
//
// In a round of TestChaosGrowing three nodes join, and three random nodes of the six are
// decommissioned. During each of these changes two nodes are killed and restarted a moment later.
// Over a round, this strikes each part at each stage that the rings report (grow.go). The parts are
// a source, a target and the planner, which is the node that admitted the new node or got the
// command. The stages are planned, copying, switched and cleaning.
//
// If the planner dies during a command, the operator checks the outcome and repeats the command at
// another node. At the end of a round a node is killed for good and its directory is deleted.
// kvstore cluster replace and remove put another node in its place. Before the next change, every
// node must report a settled ring.
//
// # Data centres
//
// In TestChaosCentres clients use the nodes of their own data centre at local_quorum. In a round
// the link is cut and restored, and then all nodes of the west are killed. During both outages
// each_quorum must fail with NOQUORUM, and the east must continue to serve. At the end replicas
// must be equal, and kvstore repair must complete.
//
// The test checks all of "Data centres" in docs/use/consistency.md: registers of each data
// centre, and keys that one client writes at one level and others read at another
// (centres_check.go). Before the first fault it measures the traffic over the link. A value may
// cross the link at most once in each direction, whatever the number of replicas.
//
// # Final checks
//
// All faults end, the nodes reconnect, and hints are delivered. Then replicas must become equal
// without reads: every node, asked alone (R=ONE), must return the same value for every key. The
// test reads each key at R=ALL and runs all checks. After that each replica alone must still return
// the same values.
//
// The test logs the number of operations, faults and unknown outcomes, and the longest time that a
// client was without a successful operation. A failed run keeps the directories of the nodes and
// the history, and logs the seed.
package chaos
