package key

import "testing"

func TestEachByteOfClientsHasOneNumber(t *testing.T) {
	number := 0
	for b := range 256 {
		if db := uint8(b); IsOfClients(db) {
			if DatabaseByte(number) != db || DatabaseNumber(db) != number || db == pageMark || db == Journals {
				t.Errorf("database %d has the byte %d, and byte %d the number %d", number, DatabaseByte(number), db, DatabaseNumber(db))
			}
			number++
		}
	}
	if number != MaxDatabases {
		t.Errorf("%d databases", number)
	}
}
