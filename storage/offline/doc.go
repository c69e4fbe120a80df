// Package offline contains tools for an engine's directory while no engine has it open. Check
// verifies all data. Repair makes a damaged directory openable and reports what was lost. Inspect
// prints a file in readable form.
//
// # Repair
//
// Repair does not change a directory that has a needed file of a newer release. In other
// directories it deletes nothing: replaced files move to the subdirectory "quarantine". Repair
// works in this order:
//
//   - It rewrites a damaged CURRENT if the newest manifest is intact. It rebuilds a damaged
//     manifest from the existing tables, and merges all of them into new ones, because without the
//     manifest the order of the tables is unknown.
//   - It rewrites a damaged log with its intact records. The operations between them and after
//     them are lost. Deletions of an unused key replace them, so that the later operations
//     keep their sequence numbers. Unapplied entries before the damage are dropped too, and a set
//     from a lost entry is lost. The applied index of a stream may then have passed lost effects.
//   - It opens the engine, which salvages damaged tables as it does in service: their readable
//     records are written to new tables.
//   - It takes lost data back from those tables of the quarantine that verify; see storage.DB.TakeBack.
//
// RepairLogs does the first two steps, for a node that starts.
//
// A damaged table loses records in a range of keys. A damaged log or manifest may lose records of
// any key. Both are recorded as marks in the manifest. The engine then returns errors for reads in
// these ranges, and other replicas serve them, until the ranges are repaired. With Options.Forget
// there are no marks, and reads return the remaining records, which may be older or absent. That
// option is for a node without replicas.
package offline
