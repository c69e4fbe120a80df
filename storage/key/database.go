package key

// The byte of a database is its number, up to FirstDatabases. Then come the mark of pages and the byte Journals, so the
// byte of a further database is its number plus two. 0xff is above all of them.
//
// Clients see only numbers. Everywhere else, a database of type uint8 is the byte.
const (
	// FirstDatabases is the number of databases that all releases know.
	FirstDatabases = 16
	// MaxDatabases is the number of databases that the byte allows.
	MaxDatabases = 253
	// DatabaseEnd is above the bytes of all databases.
	DatabaseEnd = 0xff
	// SloppyNumber is the number of the last database, which the strict profiles keep sloppy. Sloppy is its byte.
	SloppyNumber, Sloppy = MaxDatabases - 1, DatabaseEnd - 1
	// Journals stands in the place of the database in records that the caller keeps for itself.
	Journals = pageMark + 1
)

// DatabaseByte returns the byte of a database whose number is below MaxDatabases.
func DatabaseByte(number int) uint8 {
	if number >= FirstDatabases {
		number += 2
	}
	return uint8(number)
}

// DatabaseNumber reverses DatabaseByte.
func DatabaseNumber(db uint8) int {
	if db > Journals {
		return int(db) - 2
	}
	return int(db)
}

// IsOfClients reports whether a byte is that of a database with a number.
func IsOfClients(db uint8) bool { return db < FirstDatabases || Journals < db && db < DatabaseEnd }
