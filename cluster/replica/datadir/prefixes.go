package datadir

// prefixesName is the file of the members' strict prefixes. It has the form of that of the users. Backups
// leave it out, because it follows from the settings of the nodes.
const prefixesName = "prefixes"

// Prefixes returns what SavePrefixes has stored, nil if there never were prefixes.
func (d Dir) Prefixes() ([]byte, error) { return d.registry(prefixesName) }

// SavePrefixes keeps the strict prefixes of the members.
func (d Dir) SavePrefixes(entries []byte) error { return d.saveRegistry(prefixesName, entries) }
