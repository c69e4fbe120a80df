package server

import "kvstore/server/command"

// Node is all that a server uses of its cluster, and what the program passes as Env.Cluster. So the compiler notices
// when a node lacks a part. A server also runs on a plain command.Cluster, without the features of the missing parts.
type Node interface {
	command.Cluster
	availability
	batchReporter
	clientRelay
	crowdingWatcher
	distanceReporter
	flusher
	hubOwner
	locator
	logWatcher
	pauseCounter
	previewer
	transactor
	withdrawer
}
