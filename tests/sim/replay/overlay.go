package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// runtimeFile is added to package runtime. The edits call its functions.
//
//go:embed runtime.txt
var runtimeFile string

// yieldFile is added to the packages whose methods yield.
const yieldFile = `package %s

import _ "unsafe"

//go:linkname replayYield runtime.replayYield
func replayYield(pc uintptr, rarity uint32)
`

// contextFile is added to package context.
const contextFile = `package context

import (
	"maps"
	"slices"
)

func (c *cancelCtx) childrenByAge() []canceler {
	if len(c.children) == 0 { // sorting allocates, which the pinned costs would count
		return nil
	}
	return slices.SortedFunc(maps.Keys(c.children), func(a, b canceler) int { return c.children[a] - c.children[b] })
}
`

const importSys = `import "internal/runtime/sys"`

// An edit changes a file of the standard library. The pattern has to match count times, so a Go
// release that has changed the text stops the build.
type edit struct {
	file    string
	pattern string
	count   int
	with    string // see regexp.Regexp.Expand
}

// once replaces the only occurrence of a text.
func once(file, text, with string) edit { return edit{file, regexp.QuoteMeta(text), 1, with} }

// yields makes count methods begin with a call of replayYield. They are not inlined, so that they
// find their caller.
func yields(file, names string, count, rarity int) edit {
	return edit{file, `(?m)^func \(\w+ \*[A-Z].*\) (` + names + `)\([^{]*\{`, count, fmt.Sprintf("//go:noinline\n$0 replayYield(sys.GetCallerPC(), %d);", rarity)}
}

// edits returns one edit for each choice that the runtime makes by chance, by real time or by addresses.
func edits() []edit {
	return []edit{
		// The keys of hash functions are drawn at the start of the process.
		once("runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{1})"),
		// The seeds and the order of maps, and hash/maphash.
		once("runtime/rand.go", "func rand() uint64 {", "$0 if replayed() { return replay.fixed };"),
		// The global sources of math/rand, which gossip and all jitter use.
		once("math/rand/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayRand"),
		once("math/rand/v2/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayRand"),
		// The choice among the ready cases of a select.
		once("runtime/select.go", "cheaprandn(uint32(norder + 1))", "replayDraw() % uint32(norder+1)"),
		// The order of timers that expire at the same instant.
		once("runtime/time.go", "t.rand = cheaprand()", "t.rand = replayDraw()"),
		// Preemption after 10 ms of real time, and during system calls.
		once("runtime/proc.go", "func retake(now int64) uint32 {", "$0 if replay.on { return 0 };"),
		// The global run queue is served at a count that earlier runs have advanced.
		once("runtime/proc.go", "if pp.schedtick%61 == 0 &&", "if !replay.on && pp.schedtick%61 == 0 &&"),
		// Goroutines of the runtime, such as the scavenger, become ready by real time. They would displace others
		// from the slot of the next goroutine, and from the local run queue, which has 256 places.
		once("runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "$0 if replay.on { replayPut(pp, gp, next); return };"),
		once("runtime/proc.go", "func runqget(pp *p) (gp *g, inheritTime bool) {", "$0 if replay.on && runqempty(pp) { return replayGet(), false };"),
		// A mutex changes its order after 1 ms of real time.
		once("runtime/sema.go", "func internal_sync_nanotime() int64 {", "$0 if replayed() { return getg().bubble.now };"),
		// Simulated time would stand still while a goroutine waits for a mutex whose holder waits for a slow disk.
		once("runtime/runtime2.go", "var isIdleInSynctest = [len(waitReasonStrings)]bool{",
			"$0 waitReasonSyncMutexLock: true, waitReasonSyncRWMutexLock: true, waitReasonSyncRWMutexRLock: true,"),
		// A context cancels its children in the order of a map, which depends on their addresses.
		once("context/context.go", "children map[canceler]struct{}", "born int; children map[canceler]int"),
		once("context/context.go", "make(map[canceler]struct{})", "make(map[canceler]int)"),
		once("context/context.go", "p.children[child] = struct{}{}", "p.born++; p.children[child] = p.born"),
		once("context/context.go", "for child := range c.children {", "for _, child := range c.childrenByAge() {"),
		// Yields take the place of preemption. Atomic operations are far more frequent than locks.
		yields("sync/mutex.go", "Lock", 1, 1),
		yields("sync/rwmutex.go", "Lock|RLock", 2, 1),
		yields("sync/atomic/type.go", "Load|Store|Swap|CompareAndSwap|Add|And|Or", 43, 8),
		once("sync/mutex.go", "func (m *Mutex) Unlock() {\n\tm.mu.Unlock()", "//go:noinline\n$0; replayYield(sys.GetCallerPC(), 1)"),
		once("sync/mutex.go", "\npackage sync\n", "${0}"+importSys),
		once("sync/rwmutex.go", "\npackage sync\n", "${0}"+importSys),
		once("sync/atomic/type.go", "\npackage atomic\n", "${0}"+importSys),
	}
}

// writeOverlay puts the changed files into dir, and returns the name of the file for -overlay.
func writeOverlay(tc toolchain, dir string) (string, error) {
	src := filepath.Join(tc.GOROOT, "src")
	files := map[string]string{
		"runtime/replay.go":     runtimeFile,
		"context/replay.go":     contextFile,
		"sync/replay.go":        fmt.Sprintf(yieldFile, "sync"),
		"sync/atomic/replay.go": fmt.Sprintf(yieldFile, "atomic"),
	}
	for _, e := range edits() {
		if err := e.apply(src, files); err != nil {
			return "", fmt.Errorf("%s does not fit the overlay: %w. Adapt tests/sim/replay/overlay.go, or run go test ./tests/sim -run NAME, which needs no overlay", tc.GOVERSION, err)
		}
	}
	replace := map[string]string{}
	for file, text := range files {
		changed := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(changed, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(src, file)] = changed
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, overlay, 0o644)
}

// apply changes the text of a file in files. It reads the file from src if it is not there yet.
func (e edit) apply(src string, files map[string]string) error {
	if files[e.file] == "" {
		text, err := os.ReadFile(filepath.Join(src, e.file))
		if err != nil {
			return err
		}
		files[e.file] = string(text)
	}
	pattern := regexp.MustCompile(e.pattern)
	if n := len(pattern.FindAllStringIndex(files[e.file], -1)); n != e.count {
		return fmt.Errorf("%s has %d matches of %#q instead of %d", e.file, n, e.pattern, e.count)
	}
	files[e.file] = pattern.ReplaceAllString(files[e.file], e.with)
	return nil
}
