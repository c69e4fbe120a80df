// Package repository keeps many backups of a cluster in one Store, where they share their files.
//
//	files/NODE/NAME-SIZE-SUM   a file of a node's backup; NODE is its id
//	backups/TIME-SUM.json      a Backup: the manifests of all its nodes. SUM is that of the content
//	catalog.json               the Place of each backup
//	locks/HOLDER               see Lock
//
// Release 0.4.0 has introduced this format. It ignores the catalog, which is new in 0.5.0.
//
// # The life of a backup
//
// One node takes the Lock. Each node then calls Upload, which sends the files that the store lacks. At last
// the first node calls Lock.Commit, which finds all files, and writes the catalog and then the Backup.
//
// # Invariants
//
//   - A backup exists only when all its files do. An interrupted one leaves files that the next one uses.
//   - Each backup is whole by itself. There are no chains.
//   - A name never has two contents. Numbers of tables return after a restore, so the name has the sum.
//   - The catalog orders the backups, and no clock does. The id of a cluster tells its backups from others, and
//     no name does.
//   - Only the holder of the lock writes a backup or deletes anything. Readers need no lock.
//   - Prune deletes backups before files, and deletes nothing while it cannot read one of those that it keeps.
//
// All methods of a Repository may be called concurrently.
package repository
