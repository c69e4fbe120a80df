package datadir

// PageCache is the memory in which the operating system keeps writes that are not synced yet. They survive a killed
// process. They are lost with the machine, and with a volume that drops out and is mounted again.
type PageCache interface {
	// Lost reports whether the cache may be another one than at the last Mark. It is false before the first Mark.
	Lost() bool
	// Mark marks the present cache. The mark outlasts the process.
	Mark() error
	// Close lets go of the volume.
	Close() error
}

// Unwatched is a PageCache that notices no loss.
type Unwatched struct{}

// Lost implements PageCache.
func (Unwatched) Lost() bool { return false }

// Mark implements PageCache.
func (Unwatched) Mark() error { return nil }

// Close implements PageCache.
func (Unwatched) Close() error { return nil }
