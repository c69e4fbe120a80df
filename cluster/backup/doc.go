// Package backup defines the format of a node's backup: the files of a data directory, and a
// manifest with their origin, time and checksums. It copies and verifies files. Package job
// writes backups, and package restore knows how a restored directory differs from the original.
//
// A backup is a directory with
//
//	backup.json   the manifest, written last: without it there is no backup
//	ring, clock, node.json, CURRENT, MANIFEST-…, *.sst
//	              the files that it lists; others are ignored
//	LOCK          while the backup is being written: see Claim
//
// The manifest is a Manifest as JSON, for people and programs. Checksums are the XXH64 of a whole
// file, as 16 hexadecimal digits. They detect damage by disks and copying, and do not protect
// against tampering. The checkpoint from before a flush has none; see Flush. Damage from before the
// backup shows only in the checksums of the engine; see ErrCorrupt.
//
// An archive is a tar file with the backups of one or more nodes, each in a directory with the node's
// name. All manifests come first, and then the files in the order of the manifests.
package backup
