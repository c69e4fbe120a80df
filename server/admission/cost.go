package admission

const (
	// So many arguments or bytes cost as much as a key.
	argsPerKey  = 8
	bytesPerKey = 4 << 10
	// maxCost is half of the usual first window, so that no single command keeps all others waiting. The memory
	// budget bounds the commands that are larger.
	maxCost = 64
)

// Cost returns the work of a command, in units of one small key.
func Cost(keys, args, bytes int) int {
	return min(max(keys, 1)+args/argsPerKey+bytes/bytesPerKey, maxCost)
}
