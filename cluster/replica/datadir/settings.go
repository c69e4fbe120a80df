package datadir

// settingsName is the file of the settings that CONFIG SET has changed for all nodes. It has the form of that of the
// users. Backups leave it out, like all configuration.
const settingsName = "settings"

// Settings returns what SaveSettings has stored, nil if there never were any.
func (d Dir) Settings() ([]byte, error) { return d.registry(settingsName) }

// SaveSettings keeps the shared settings of the cluster.
func (d Dir) SaveSettings(entries []byte) error { return d.saveRegistry(settingsName, entries) }

// CopySettings copies the settings, if there are any, to another directory.
func (d Dir) CopySettings(to Dir) error {
	entries, err := d.Settings()
	if len(entries) == 0 {
		return err
	}
	return to.SaveSettings(entries)
}
