package operating

import (
	"crypto/sha1"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

var (
	pin = flag.Bool("pin", false, "TestUpgradeFromEachOlderRelease writes testdata/releases")
	// A node refuses data from its future. So the pinned data is written with a clock that is years behind.
	under = flag.String("under", "", "a command that runs the older releases; see tests/README.md")
)

// content is what a test stores with a release, and reads with this program.
type content struct {
	writes, reads []exchange
	settings      []string
}

func (c content) and(writes, reads []exchange, settings ...string) content {
	return content{slices.Concat(c.writes, writes), slices.Concat(c.reads, reads), slices.Concat(c.settings, settings)}
}

// contents returns all kinds of records that each release can store.
func contents() map[string]content {
	const rounds = 30
	plain := content{
		writes: []exchange{{"SET deleted x", "OK"}, {"SET expiring x EXAT 4000000000", "OK"}, {"INCRBY counter 5", "5"}, {"DEL deleted", "1"}},
		reads:  []exchange{{"MGET deleted expiring", "[(nil) x]"}, {"EXPIRETIME expiring", "4000000000"}, {"INCR counter", "6"}},
	}
	typed := plain.and([]exchange{{"ACL SETUSER app on >p ~* +@all", "OK"}, {"SCRIPT LOAD " + setScript, ""}},
		append([]exchange{{"AUTH app p", "OK"}}, readAllTypes(rounds-1)...))
	for i := range rounds {
		typed.writes = append(typed.writes, writeAllTypes(fmt.Sprintf("%x", sha1.Sum([]byte(setScript))))(i)...)
	}
	format3 := typed.and(extendedWrites, extendedReads)
	format4 := format3.and(format4Writes, format4Reads)
	format6 := format4.and(format6Writes, format6Reads, allDatabases)
	format9 := format6.and(format9Writes, format9Reads)
	return map[string]content{
		first: plain, second: typed, third: format3, fourth: format4, fifth: format4, sixth: format6, seventh: format6, eighth: format6,
		ninth: format9, tenth: format9, previous: format9.and(format11Writes, format11Reads),
	}
}

// eachOlderRelease runs a subtest for each release.
func eachOlderRelease(t *testing.T, test func(t *testing.T, released string, c content)) {
	for released, c := range contents() {
		t.Run(released, func(t *testing.T) {
			t.Parallel()
			test(t, released, c)
		})
	}
}

func TestUpgradeFromACrashOfThePreviousRelease(t *testing.T) {
	need.Machine(t, "the git history")
	t.Parallel()
	upgradeFromACrash(t, previous, conductOfNew)
}

// The directory of 0.9.0 has no profile, and this program stores the one that its configuration names.
func TestUpgradeFromACrashWithoutAProfile(t *testing.T) {
	need.Release(t)
	t.Parallel()
	upgradeFromACrash(t, tenth, conductOfUpgraded)
}

func upgradeFromACrash(t *testing.T, released string, conductOf map[string][]exchange) {
	for profile := range partitionsOf {
		c := contents()[released].and(nil, conductOf[profile], asReleased(released, profile)...)
		n := c.newNode(t)
		c.storeAndCrash(t, n, buildReleased(t, released))
		c.opensWhole(t, n)
		destroy(t, n)
		mustRun(t, "restore", filepath.Join(n.Dir, "backup"), "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data())
		expectAll(t, process.Dial(t, n.Start().Client), c.reads)
	}
}

// The counts stay right on the way back, and when the upgrade is final.
func TestCountsOfThePreviousRelease(t *testing.T) {
	need.Machine(t, "the git history")
	t.Parallel()
	n, old := content{settings: patient}.newNode(t), buildReleased(t, previous)
	for i, program := range []string{old, "", old, "", "", ""} {
		n.Program = program
		c := process.Dial(t, n.Start().Client)
		c.Expect("DBSIZE", fmt.Sprint(2*i))
		if i == 3 {
			mustRun(t, "cluster", "finalize", "--admin.listen="+n.Admin)
		}
		c.Expect(fmt.Sprintf("SET {a}lasting%d v", i), "OK")
		for k := range i + 1 {
			c.Expect(fmt.Sprintf("SET {a}%d v EX %d", k, 10000*(i+1)), "OK")
		}
		c.ExpectPrefix("INFO keyspace", fmt.Sprintf("# Keyspace\r\ndb0:keys=%d,expires=%d,", 2*i+2, i+1))
		n.Kill()
	}
}

func TestUpgradeFromEachOlderRelease(t *testing.T) {
	need.Release(t)
	t.Parallel()
	eachOlderRelease(t, func(t *testing.T, released string, c content) {
		n := c.newNode(t)
		c.storeAndCrash(t, n.Under(strings.Fields(*under)...), buildReleased(t, released))
		if *pin {
			runTar(t, "--create", released, n.Dir, "data", "backup")
		}
		c.opensWhole(t, n.Under())
	})
}

// This test needs no released program, each of which takes a minute to build.
func TestPinnedDataOfEachOlderRelease(t *testing.T) {
	need.Long(t)
	t.Parallel()
	eachOlderRelease(t, func(t *testing.T, released string, c content) {
		n := c.newNode(t)
		runTar(t, "--extract", released, n.Dir)
		c.opensWhole(t, n)
	})
}

// runTar writes or reads the pinned archive of a release.
func runTar(t *testing.T, action, released, dir string, members ...string) {
	t.Helper()
	args := []string{action, "--gzip", "--no-same-owner", "--file", filepath.Join("testdata", "releases", released+".tar.gz"), "--directory", dir}
	if out, err := exec.Command("tar", append(args, members...)...).CombinedOutput(); err != nil {
		t.Fatalf("tar %q: %v\n%s", args, err, out)
	}
}

func (c content) newNode(t *testing.T) *process.Node {
	return process.New(t, "single", slices.Concat(fewPartitions, c.settings)...)
}

// storeAndCrash has a program store the content, make a backup beside its directory, write once more, and crash.
func (c content) storeAndCrash(t *testing.T, n *process.Node, program string) {
	t.Helper()
	own := n.Settings
	n.Program, n.Settings = program, slices.Concat(own, patient)
	conn := process.Dial(t, n.Start().Client)
	expectAll(t, conn, c.writes)
	if err := os.Rename(backUpReleased(t, n), filepath.Join(n.Dir, "backup")); err != nil {
		t.Fatal(err)
	}
	conn.Expect("SET after backup", "OK")
	n.Kill()
	n.Program, n.Settings = "", own
}

// opensWhole starts this program on the directory that storeAndCrash has left, and then on the backup.
func (c content) opensWhole(t *testing.T, n *process.Node) {
	t.Helper()
	for _, after := range []string{"backup", "(nil)"} {
		expectAll(t, process.Dial(t, n.Start().Client), slices.Concat(c.reads, []exchange{{"GET after", after}}))
		destroy(t, n)
		mustRun(t, "restore", filepath.Join(n.Dir, "backup"), "--storage.dir="+n.Data())
	}
}
