package values

// Extent describes the contents of a value table.
type Extent struct {
	// First and Last are the bounds of its origins, both inclusive.
	First, Last uint64
	// Bytes is the sum of the lengths of its values. Live is that of the Refs to them.
	Bytes, Live int64
	// Holed says that the table has lost values to damage, whose Refs may remain.
	Holed bool
}

// Has reports whether an origin is within the extent.
func (e Extent) Has(origin uint64) bool { return e.First <= origin && origin <= e.Last }

// Obsolete returns the share of the bytes to which nothing refers, from 0 to 1.
func (e Extent) Obsolete() float64 { return float64(max(e.Bytes-e.Live, 0)) / float64(max(e.Bytes, 1)) }

// Inherit returns the extent of a table that replaces neighbours, and whose values have so many bytes. lost says
// that some values could not be read.
func Inherit(from []Extent, bytes int64, lost bool) Extent {
	e := Extent{First: from[0].First, Last: from[len(from)-1].Last, Bytes: bytes, Holed: lost}
	for _, o := range from {
		e.Live, e.Holed = e.Live+o.Live, e.Holed || o.Holed
	}
	if !e.Holed {
		e.Live = min(e.Live, bytes) // Refs that the tree has lost are never released
	}
	return e
}
