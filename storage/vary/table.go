package vary

// Threshold is a size or a count that chooses how a command runs.
type Threshold uint8

// The thresholds, and what each bounds.
const (
	SeriesWeight   Threshold = iota // the commands of a series
	SeriesBytes                     // their bytes
	SeriesReplies                   // the bytes of their replies
	OrderedKeys                     // the keys of a transaction that runs beside others of its connection
	LoopCommand                     // the bytes of a command that needs no worker
	ScatteredKeys                   // its keys
	ScatteredReply                  // the bytes of a reply of several keys without pages
	PopGroup                        // the blocked clients that pop together
	SegmentBatch                    // the commands of EXEC that share a round trip
	ScriptWork                      // the work of a script on an event loop
	ScriptReply                     // the memory of a reply that such a script may get
	Unreserved                      // the bytes that an operation allocates without a reservation
	LoopSteps                       // the steps of a transaction on an event loop or in a group
	LoopBytes                       // the bytes that it handles there
	ListedKeys                      // the keys of a run without an index
	Probes                          // the probes that share a round trip
	Fetched                         // the records that a run fetches for its guesses
	Unchecked                       // the bytes of steps whose replies are guessed
	SharedReads                     // the reads of a script that is still expected to write
	Grouped                         // the transactions that share a run
	BusyKey                         // the unacknowledged transactions that make a key busy
	SmallEffects                    // the bytes of effects that commit without a goroutine and without a turn
	BriefEffects                    // the bytes of effects for which no client waits
	JournalWrites                   // the writes of one journal under way
	RidingReply                     // the bytes of a reply that travels with the effects
	Riders                          // the partitions whose writes carry the answer of a branch
	WriteBatch                      // the writes of a hot key that run together
	BatchedWrite                    // the bytes of each
	CostlyRecord                    // the bytes of a record that a write changes on an event loop
	LoopMerge                       // the bytes of collections that a replica merges there
	SyncedReads                     // the reads that one message confirms
	RereadKeys                      // the keys that a reread takes on an event loop
	RereadBytes                     // their bytes
	ReplyPage                       // the bytes of a page of a long reply
	JudgedRecords                   // the records for which a copy chooses between a pull and a list
	SortedFrom                      // the bytes of tables from which long values are sorted
	SparseShare                     // the values between the bounds of a sparse table, for each of its own
	SweepStep                       // the bytes of values that one job of a sweep moves
	Previewed                       // the mean bytes of reads from which a series previews them
	ShortRecord                     // the bytes of a record that is sent in place of its digest
	RepeatedReply                   // the bytes of a reply that a leader sends a second time
	Entries                         // the bytes of effects that a journal has itself
)

var thresholds = [...]struct {
	name string
	tiny int
}{
	SeriesWeight:   {"SeriesWeight", 20},
	SeriesBytes:    {"SeriesBytes", 400},
	SeriesReplies:  {"SeriesReplies", 120},
	OrderedKeys:    {"OrderedKeys", 1},
	LoopCommand:    {"LoopCommand", 100},
	ScatteredKeys:  {"ScatteredKeys", 2},
	ScatteredReply: {"ScatteredReply", 16},
	PopGroup:       {"PopGroup", 2},
	SegmentBatch:   {"SegmentBatch", 2},
	ScriptWork:     {"ScriptWork", 300},
	ScriptReply:    {"ScriptReply", 64},
	Unreserved:     {"Unreserved", 32},
	LoopSteps:      {"LoopSteps", 2},
	LoopBytes:      {"LoopBytes", 200},
	ListedKeys:     {"ListedKeys", 1},
	Probes:         {"Probes", 2},
	Fetched:        {"Fetched", 2},
	Unchecked:      {"Unchecked", 60},
	SharedReads:    {"SharedReads", 1},
	Grouped:        {"Grouped", 2},
	BusyKey:        {"BusyKey", 1},
	SmallEffects:   {"SmallEffects", 16},
	BriefEffects:   {"BriefEffects", 150},
	JournalWrites:  {"JournalWrites", 1},
	RidingReply:    {"RidingReply", 36},
	Riders:         {"Riders", 1},
	WriteBatch:     {"WriteBatch", 2},
	BatchedWrite:   {"BatchedWrite", 24},
	CostlyRecord:   {"CostlyRecord", 64},
	LoopMerge:      {"LoopMerge", 200},
	SyncedReads:    {"SyncedReads", 2},
	RereadKeys:     {"RereadKeys", 2},
	RereadBytes:    {"RereadBytes", 100},
	ReplyPage:      {"ReplyPage", 64},
	JudgedRecords:  {"JudgedRecords", 2},
	SortedFrom:     {"SortedFrom", 1},
	SparseShare:    {"SparseShare", 8},
	SweepStep:      {"SweepStep", 1},
	Previewed:      {"Previewed", 1},
	ShortRecord:    {"ShortRecord", 1},
	RepeatedReply:  {"RepeatedReply", 1},
	Entries:        {"Entries", 40},
}

// FastPath is a way to run a command that only saves time.
type FastPath uint8

// The fast paths.
const (
	Series      FastPath = iota // the commands of a pipeline share a run
	SideBySide                  // the reads of a series need no program
	WriteAlone                  // the short way of a SET at the only node
	ReadBySync                  // one message confirms the reads of a turn
	Reread                      // a program that only reads takes no claims
	AtOnce                      // a transaction or a burst runs under the locks of its keys
	Group                       // transactions share a run
	Guess                       // a script guesses the replies of other nodes
	ReadHere                    // a read for which the local copy suffices keeps no state
	Batch                       // the writes of a hot key run together
	Ride                        // a reply travels with the write to the replica that has the client
	Defer                       // a pipeline goes on while a command waits for an earlier one on its key
	PopTogether                 // blocked clients share a transaction
	Digests                     // a node without a copy asks only one replica for the record
	Steps                       // a series over several partitions needs no transaction
	Proof                       // a replica takes the writer's description of the record that it replaces
)

// FastPaths is their number.
const FastPaths = FastPath(len(fastPaths))

// String returns the name that EnvOff takes.
func (p FastPath) String() string { return fastPaths[p] }

var fastPaths = [...]string{
	Series:      "Series",
	SideBySide:  "SideBySide",
	WriteAlone:  "WriteAlone",
	ReadBySync:  "ReadBySync",
	Reread:      "Reread",
	AtOnce:      "AtOnce",
	Group:       "Group",
	Guess:       "Guess",
	ReadHere:    "ReadHere",
	Batch:       "Batch",
	Ride:        "Ride",
	Defer:       "Defer",
	PopTogether: "PopTogether",
	Digests:     "Digests",
	Steps:       "Steps",
	Proof:       "Proof",
}
