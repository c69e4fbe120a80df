//go:build linux

// Command benchmarks measures kvstore beside Redis on this machine.
//
//	go run ./benchmarks -only programs -match XADD -short
//	go run ./benchmarks -help
//
// It builds kvstore, starts it and redis-server on free loopback ports, and drives both with
// redis-benchmark: one node beside one redis-server, and three nodes (N=3 R=2 W=2) beside a Redis
// Cluster of three masters and three replicas. It needs redis-server, redis-cli and
// redis-benchmark. Kvrocks is a further peer if the program kvrocks is in the path.
//
// A part of the program compares a list of targets (targets.go), of which the first is the
// reference. Each stage of a part (compare.go) starts the targets anew and fills them if its
// workloads read. It warms them up, chooses how many operations a run has, and measures the rounds.
// A run (run.go) is one redis-benchmark, and the processor time that it costs the servers.
//
// The targets take turns in each round, so that other work on the machine disturbs all of them. The
// table (summary.go) has the medians of the ratios within the rounds. With -publish the program
// writes its results into the pages (results.go) and draws them (chart.go).
//
// # Method
//
// The program builds kvstore from the working tree. It starts all servers on free loopback ports, with data in a
// temporary directory. The servers end with the program, also on Ctrl-C. The directory stays only if a run has
// failed, because the servers' logs are there. Put that directory on the disk to be measured, not on a tmpfs.
//
//   - The servers of a part run side by side and take turns in every round, so that other work on the machine
//     disturbs all of them. A "ratio" divides the figure of a run by that of the first server in the same round;
//     tables and the chart have the median of these. "min-max" shows how much the runs differ: a difference smaller
//     than its width means nothing.
//   - Every workload has a warm-up, which does not count. It also chooses the number of operations, the same for
//     all servers, so that a run takes about 1.8 s, or 1 s with -publish.
//   - SET workloads start on empty servers, GET workloads with every key set. Servers start anew in between, so
//     that all have the same data.
//   - "CPU" is the user and system time of all server processes over a run, divided by its operations. It includes
//     background work: after each run the program waits until flushes and compactions are done (at most 4 s). It
//     includes the child process in which Redis rewrites its log.
//   - "disk B" are the bytes that the servers send to the disk in that time (/proc/PID/io).
//   - "allocs" are Go heap objects allocated for each operation, from /metrics, summed over the nodes. Reading
//     /metrics adds a few thousand to a run.
//   - Latencies are redis-benchmark's own. They include the wait behind the other 49 connections, and with -P 16
//     behind the rest of the pipeline.
//   - redis-benchmark has one thread, with --cluster three. On a machine with few cores it competes with the
//     servers, and at -P 16 it is itself close to its limit. CPU for each operation then shows what throughput
//     hides.
//   - With --cluster redis-benchmark notices the end of a run up to 250 ms late and counts that time. The program
//     asks one of the servers every 5 ms how many commands it has run (INFO stats), and subtracts the idle time at
//     the end.
//   - With --cluster each key exists in each of the 16384 slots. Routed GETs draw from 20 keys in each slot, 328
//     thousand in all, of which 95 % are set.
//
// # Parts
//
// The flag -only selects one of these:
//
//   - headline, types: SET and GET; collections, a stream and a script: one node and three beside one Redis and one
//     Kvrocks. headline adds a Redis with two replicas, and the profile redis.
//   - one, three: SET and GET on one node; on three nodes beside Redis Cluster.
//   - copies, tail: three copies of each store; latency at a fixed rate, where -match selects servers.
//   - application: pipelines of mixed commands on popular keys.
//   - capacity: what four and nine machines serve beside three, also for Redis Cluster. It needs root, because a quota
//     of processor time stands for a machine. -match selects by store and load, as in "^redis .GET".
//   - ways: what each fast path gains.
//   - pgo: nothing; it writes the profiles for the compiler.
//   - strict: three nodes with replication.mode=strict beside three in sloppy mode, all with the profile dynamo.
//   - programs: the workloads of the next section. redis-benchmark cannot send transactions or subscribe, so the
//     program is the client.
//   - filters: Bloom filters beside Kvrocks, and beside SADD.
//   - batches: what a million items cost in batches, in a filter and in a set.
//   - json: commands on documents of 1 KiB beside Kvrocks, and beside SET and GET of the same text.
//   - bullmq: BullMQ itself, with one and with eight producers and workers: the profile redis beside a Redis with
//     two replicas. It needs Node.js and tests/install.
//   - jobs: a queue in the manner of BullMQ, with and without a hash tag: three scripts add, take and finish a job.
//     Three nodes in both modes, with and without a preferred primary, beside one Redis.
//   - suite: the tests that redis-benchmark 7.0 runs without arguments, with 3-byte values: as they are, with -r
//     1000000, and with -P 16 too. The CPU time of an LRANGE includes one LPUSH. Kvrocks gets short runs of SPOP
//     and ZPOPMIN with -r, which take it very long.
//   - loops: one node with one, two and four event loops. Sixteen clients repeat packets of 1,000 commands with
//     3-byte values, which leaves the processors to the node.
//   - tls, client: SET and GET with TLS; with one client.
//   - hot: the operations that one key serves in a round trip, on three nodes that are 10 ms apart, in both modes.
//   - pipeline: 100,000 commands on one connection, SET and GET in turns, without waiting for replies.
//   - large: the CPU time of RENAME, COPY, LTRIM and XTRIM of a million elements on three nodes, as a share of that
//     of building the collection.
//   - steady: rate, CPU time and memory in each tenth of long runs: ten million items through a short queue, a set
//     of a million with churn, and a sorted set that grows to ten million.
//   - overload: how much one node and three nodes complete and refuse when they are offered three times their peak.
//   - memory, scale: the memory of a node that loads ten million keys, and its start after a kill; clusters of 3 to
//     60 nodes.
//
// # Workloads of the part programs
//
// One operation is:
//
//   - lock, unlock: SET NX PX, and EVALSHA of a script that compares the value and deletes the key.
//   - rate limiter: EVALSHA of a script with INCR, and PEXPIRE for a new key.
//   - HSET, one hash: HSET of a random field of one large hash.
//   - XADD, XADD MAXLEN ~: XADD * to one stream, which grows or is trimmed to 1,000 entries.
//   - MULTI 10 SETs: a transaction on ten keys of one slot.
//   - SET of 10x: one SET with as much data, for comparison.
//   - queue: LPUSH of 300 bytes, and BRPOP.
//   - leaderboard; top 10: ZINCRBY among 100,000 members; ZREVRANGE of the first ten.
//   - SET 4 KiB, GET 4 KiB, RPUSH 1 KiB: values that do not repeat; the strings have 50,000 keys.
//   - PUBLISH to 1, 10, 100: one message. The subscribers are spread over the nodes, and a run ends when they have
//     all messages.
//
// # Profiles
//
// With -profile, each workload gets one more run after its rounds, with profiles of every kvstore node. The CPU
// profile covers 3 seconds of that run. The difference of the two heap profiles shows where the run allocated memory.
//
//	go tool pprof -top profiles/three-nodes-kvstore-routed-set-p16-n1.cpu.pprof
//	go tool pprof -top -sample_index=alloc_objects -base profiles/one-node-kvstore-set-p1-n1.heap-before.pprof \
//		profiles/one-node-kvstore-set-p1-n1.heap-after.pprof
package main
