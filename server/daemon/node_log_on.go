//go:build replicatedlog

package daemon

const hasReplicatedLog = true
