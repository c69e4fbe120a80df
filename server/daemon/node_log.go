//go:build !replicatedlog

package daemon

// hasReplicatedLog is node.Testing.ReplicatedLog. Only a program for tests has it.
const hasReplicatedLog = false
