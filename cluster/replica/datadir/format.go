package datadir

// FormatCollections is the format of a directory that may hold collections. Its node.json has the
// incarnation in the field "history". Releases that do not know the field "format" miss the
// incarnation, and so refuse the directory too.
const FormatCollections = 2

// newestFormat is the highest format that this release reads. A directory takes it when its cluster is new, or
// when the upgrade is final.
const newestFormat = 12

// identityFile is the content of node.json.
type identityFile struct {
	Identity
	History uint64 `json:"history,omitempty"`
}

// Shared returns d for a running node, which may call AdoptFormat and SaveIdentity at the same
// time.
func (d Dir) Shared() Dir {
	d.format = make(chan int, 1)
	d.format <- 0
	return d
}

// AdoptFormat durably raises the format of a shared directory.
func (d Dir) AdoptFormat(wanted int) error {
	format := <-d.format
	defer func() { d.format <- format }()
	if format >= wanted {
		return nil
	}
	id, _, err := d.Identity()
	if err != nil {
		return err
	}
	id.Format = max(id.Format, wanted)
	if err = d.writeIdentity(id); err == nil {
		format = id.Format
	}
	return err
}

// WithFormat returns id with the format that a shared directory has adopted since id was read.
func (d Dir) WithFormat(id Identity) Identity {
	format := <-d.format
	d.format <- format
	id.Format = max(id.Format, format)
	return id
}
