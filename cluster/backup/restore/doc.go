// Package restore turns a backup into a data directory, with which a node can then start. It works
// on files only, and talks to no node. Package backup defines the format, and package job writes it.
//
// Copying the files would not be enough. Vector clocks name a write by the incarnation of its node:
// an actor id that is good for one history of writes. A node that continued an old state under its
// old incarnation would hide the writes that it made after the backup. So a restore prepares one of
// two starts:
//
//   - The cluster lives. The directory is marked as an old copy. Its node takes a new incarnation, and
//     the other replicas fill it (bootstrap, streaming) before it answers reads.
//   - The whole cluster is restored (Options.All). Each host computes the same new ring from the
//     backup's ring and that word. The nodes serve their own data, and anti-entropy makes them equal.
//
// FromDirectory, FromArchive and FromSource differ in where the files come from. Verify makes the
// same checks, and keeps no files.
//
// # The life of a restore
//
// For example, the nodes A, B and C are lost. Each new host calls FromSource with the same backup of a
// repository, with All set to "monday", and with its own name. On B:
//
//  1. choosePart finds B's part: its share of the backup, with one manifest (part.go).
//  2. takeDirectory marks the directory as unfinished, locks it, and checks its room (directory.go).
//  3. The source fetches the files that are missing. Their checksums and blocks are checked.
//  4. plan checks the versions of the formats, and computes the ring. It has a new cluster id and new
//     incarnations, so no survivor of the old cluster can join by accident.
//  5. complete stores that ring and B's identity, and removes the mark.
//
// # Invariants
//
//   - No node starts with a directory that has the mark, so a crash never leaves half a node.
//   - A restore takes only a directory that is absent, empty, or left by an interrupted restore. It
//     continues the last kind. One exception: a checkpoint from before a flush replaces the data of
//     its own directory, which package flushed sets aside.
//   - When hosts restore together, each part goes to one name only.
//   - Damage in a backup fails the restore. Options.AcceptDamage admits damage that the engine had
//     before the backup, but no file that differs from the manifest.
//
// # Concurrency
//
// The package has no state, and its functions may be called concurrently. A lock file refuses a second
// restore into the same directory, also that of another process.
package restore
