package storage

import (
	"strconv"
	"strings"

	"kvstore/storage/vfs"
)

// Files lists the engine's files in a directory by kind, for offline tools.
type Files struct {
	// Tables and Logs hold ascending file numbers. Others holds the names of manifests and
	// temporary files.
	Tables, Logs []uint64
	Others       []string
	// Last is the largest file number in use.
	Last uint64
}

// ListFiles classifies the names in a directory. It ignores names that the engine does not use.
func ListFiles(fsys vfs.FS, dir string) (Files, error) {
	f, err := listFiles(fsys, dir)
	return Files{Tables: f.tables, Logs: f.logs, Others: f.others, Last: f.last}, err
}

// LockName is the file that is locked against other processes.
const LockName = lockName

// TableName returns the name of the table with a number.
func TableName(number uint64) string { return tableName(number) }

// LogName returns the name of the log with a number.
func LogName(number uint64) string { return logName(number) }

// tableNumber is the inverse of tableName.
func tableNumber(name string) (number uint64, isTable bool) {
	number, err := strconv.ParseUint(strings.TrimSuffix(name, ".sst"), 10, 64)
	return number, err == nil && name == tableName(number)
}
