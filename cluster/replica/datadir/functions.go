package datadir

// functionsName is the file of the libraries of functions. It has the form of that of the users.
const functionsName = "functions"

// Functions returns what SaveFunctions has stored, nil if there never were functions.
func (d Dir) Functions() ([]byte, error) { return d.registry(functionsName) }

// SaveFunctions keeps the libraries of functions of the cluster.
func (d Dir) SaveFunctions(entries []byte) error { return d.saveRegistry(functionsName, entries) }

// CopyFunctions copies the libraries, if there are any, to another directory.
func (d Dir) CopyFunctions(to Dir) error {
	entries, err := d.Functions()
	if len(entries) == 0 {
		return err
	}
	return to.SaveFunctions(entries)
}
