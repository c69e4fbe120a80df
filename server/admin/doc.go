// Package admin is the HTTP server of a node for operators, monitoring and the management commands.
// It listens on admin.listen, apart from the port for clients.
//
//	GET  /               the console; its files are under /console/
//	GET  /login          asks a browser for the password, and leads to the console
//	GET  /v1/overview    console.Overview: the whole cluster; ?epoch=3 omits the table of that ring
//	GET  /v1/overview/plan?change={...}   Trial: the Plan of a Change, with the command that makes it
//	GET  /healthz        200 while the process runs
//	GET  /readyz         200 if clients may come to the node, else 503 with the reason
//	GET  /stopz          200 if all keys keep their quorum without the node, else 503 with the reason
//	GET  /metrics        metrics of the node, Go and the process in Prometheus format
//	GET  /v1/nodes       NodeList: all nodes that this node knows; ?spare asks whether any may stop
//	POST /v1/nodes       merges another node's NodeList into this node's; returns the result
//	GET  /v1/ring        Ring: members and partitions
//	GET  /v1/hot         Hot: the busiest keys and partitions of the cluster; ?top=20 limits them
//	GET  /v1/repair      Repair: the running comparison of replicas, or the last one
//	POST /v1/repair      {} or {"partition": 5}: starts a repair; returns Repair, or 409 if one runs.
//	                     "forget_lost": true accepts the loss of data that is damaged on all replicas
//	GET  /v1/backup      Backup: the running one, or the last one
//	POST /v1/backup      {"dir": "/absolute/path"}: starts a backup; returns Backup, or 409
//	POST /v1/backup/archive   {} or {"cluster": true}: returns a tar archive, or 409. The trailer
//	                     Kvstore-Backup has its Backup, with an error if it is incomplete
//	POST /v1/backup/repository   {"repository": "s3://bucket/prefix", "dc": ""}: backs up the cluster.
//	                     Returns an Upload on each line, the last one with "done" or "error"
//	POST /v1/backup/drop-flushed   {}: all members remove the checkpoints of flushes, and begin an erasure; returns
//	                     {"dropped": 3}, or 409 with those that may not have
//	GET  /v1/cluster     Cluster: the members and the progress of transfers between them
//	POST /v1/cluster/plan     Change: returns its Plan without making the change
//	POST /v1/cluster/commit   Change: makes the change; returns Changed, or 409
//	POST /v1/cluster/abort | pause | resume | finalize   return Changed
//	POST /v1/cluster/profile/plan   returns ProfilePlan
//	POST /v1/cluster/profile        moves the cluster to the profile redis, and returns Changed
//	POST /v1/cluster/allow-stop   {}: suspends server.stop_wait at all members; returns StopAllowed
//	POST /v1/cluster/double   Doubling: returns Changed, or 409
//	POST /v1/cluster/recover  {"force": true}: returns Changed
//	GET  /debug/pprof/   profiles
//
// Once the cluster has users, a request needs one with the right for it; see Users. With only a
// password, routes answer without a login but withhold the names of keys and clients, and a backup
// needs the login. /healthz, /readyz and /stopz never do. A Guard prevents other machines from changing
// anything.
// A check of the Origin header prevents web pages from posting through a browser on the same
// machine.
//
// # Responses
//
// An error is {"error": "one line"} with a status of 400 or above.
//
// GET /v1/nodes:
//
//	{"cluster": "kvstore", "cluster_id": "9f86d081884c7d65", "self": "17c5...", "process": 4242,
//	 "version": "0.11.0", "ready": true, "epoch": 3, "partitions": 256,
//	 "nodes": [{"id": "17c5...", "name": "n1", "address": "127.0.0.1:7001",
//	            "gossip": "127.0.0.1:17001", "rpc": "127.0.0.1:27001",
//	            "dc": "dc1", "rack": "rack1", "weight": 1, "state": "alive",
//	            "member": true, "connected": true, "heartbeat": "2026-01-02T15:04:05Z",
//	            "epoch": 3, "replicas": 256, "primaries": 85}]}
//
// The fields of NodeList and Node:
//
//   - "reason" says why "ready" is false.
//   - "clock" says why the node's clock is probably wrong.
//   - "open" lists what is possible without authentication, because an earlier release created the
//     cluster.
//   - "filling" counts the partitions that other nodes are still filling, and "refill" is the
//     progress.
//   - "unsettled" counts the partitions that other nodes may have written without this node.
//   - "abstains" counts the partitions in which a node has no vote, and "missing_votes" says why strict
//     keys fail for that.
//   - "state" is alive, suspect or dead.
//   - "member" is true if the node has partitions in the ring.
//   - "heartbeat" is the time of the last message from the node. It is absent if there was none.
//   - "replicas" counts the partitions of the node, and "primaries" those whose preference list it
//     leads.
//
// POST requires only the field "gossip" of each node.
//
// GET /v1/ring:
//
//	{"cluster_id": "9f86d081884c7d65", "epoch": 3, "slots": 16384,
//	 "members": [{"id": "17c5...", "name": "n1", ...}],
//	 "partitions": [{"partition": 0, "first_slot": 0, "last_slot": 63, "replicas": ["17c5...", ...]}]}
//
// "replicas" is the preference list: node IDs, the soft primary first. While partitions move,
// "transfers" lists {"partition", "from", "to", "step"}, and "moves" is the progress of the
// transfers that the answering node drives.
//
// GET /v1/hot:
//
//	{"half_life_seconds": 5, "members": 3, "silent": 0, "reads_a_second": 81200.5, "writes_a_second": 412,
//	 "keys": [{"key": "user:7", "bytes": 6, "database": 0, "reads_a_second": 30100, "writes_a_second": 0,
//	           "share": 0.37, "slot": 2780, "partition": 43, "replicas": ["n2", "n1", "n3"]}],
//	 "partitions": [{"partition": 43, "reads_a_second": 30400, "writes_a_second": 2, "share": 0.375,
//	                 "replicas": ["n2", "n1", "n3"]}]}
//
// # Concurrency
//
// Any number of goroutines may use a Server. Its own goroutines end in Shutdown.
package admin
