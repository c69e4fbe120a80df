// Package cluster is the front door to a node of the cluster: Open starts one. Package node has the code behind
// these names, and README.md says what each folder is.
package cluster

import (
	"context"
	"io"

	"kvstore/cluster/node"
	"kvstore/cluster/node/backup"
)

// The types of package node.
type (
	Backup           = node.Backup
	DataCentre       = node.DataCentre
	KeyInfo          = node.KeyInfo
	Keys             = node.Keys
	Loops            = node.Loops
	NoMajority       = node.NoMajority
	Node             = node.Node
	NodeStatus       = node.NodeStatus
	Options          = node.Options
	Pinger           = node.Pinger
	Progress         = node.Progress
	Repair           = node.Repair
	ReplicaInfo      = node.ReplicaInfo
	Replication      = node.Replication
	Report           = node.Report
	RepositoryBackup = node.RepositoryBackup
	RestoreOptions   = node.RestoreOptions
	Restored         = node.Restored
	ScanPage         = node.ScanPage
	ScanQuery        = node.ScanQuery
	Scripts          = node.Scripts
	Sentinel         = node.Sentinel
	Stream           = node.Stream
	Transfer         = node.Transfer
	Transport        = node.Transport
	Users            = node.Users
	Watched          = node.Watched
)

// The errors of package node.
var (
	ErrBackup       = node.ErrBackup
	ErrLeft         = node.ErrLeft
	ErrMajority     = node.ErrMajority
	ErrNoPart       = node.ErrNoPart
	ErrOldPlace     = node.ErrOldPlace
	ErrOtherCluster = node.ErrOtherCluster
	// ErrAlone: the directory is a cluster of one node, and a seed belongs to another cluster.
	ErrAlone      = node.ErrAlone
	ErrPlaceTaken = node.ErrPlaceTaken
	ErrRefused    = node.ErrRefused
	ErrRejoin     = node.ErrRejoin
)

// Open opens a directory and starts its node; see node.Open.
func Open(o Options) (*Node, error) { return node.Open(o) }

// Restore makes a directory from a backup; see node.Restore.
func Restore(ctx context.Context, o RestoreOptions) (*Restored, error) { return node.Restore(ctx, o) }

// RestoreArchive makes a directory from the part of an archive that has a node's name; see node.RestoreArchive.
func RestoreArchive(ctx context.Context, o RestoreOptions, archive io.Reader, name string) (*Restored, error) {
	return node.RestoreArchive(ctx, o, archive, name)
}

// RestoreSource is RestoreArchive for any source; see node.RestoreSource.
func RestoreSource(ctx context.Context, o RestoreOptions, s backup.Source, name string) (*Restored, error) {
	return node.RestoreSource(ctx, o, s, name)
}

// Verify fails whenever the restore of a part would; see node.Verify.
func Verify(ctx context.Context, s backup.Source) error { return node.Verify(ctx, s) }

// Seed is an address of Options.Join, and its last answer.
type Seed = node.Seed
