package soak

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

const mebibyte = 1 << 20

// gauges are the quantities of a node that its metrics have.
var gauges = []struct {
	name, metric string
	unit         float64
	tolerance    Tolerance
}{
	{"resident MiB", "process_resident_memory_bytes", mebibyte, Tolerance{Share: 0.1, Slack: 4}},
	{"live heap MiB", "go_memstats_heap_alloc_bytes", mebibyte, Tolerance{Share: 0.1, Slack: 1}},
	{"goroutines", "go_goroutines", 1, Tolerance{Slack: 8}},
	{"descriptors", "process_open_fds", 1, Tolerance{Slack: 8}},
}

// record has the series of a run by their names.
type record map[string]*series

type series struct {
	tolerance Tolerance
	samples   []Sample
}

func (r record) add(name string, t Tolerance, at time.Duration, value float64) {
	if r[name] == nil {
		r[name] = &series{tolerance: t}
	}
	r[name].samples = append(r[name].samples, Sample{at, value})
}

// measureNode adds a sample of each quantity of a node.
func (r record) measureNode(t *testing.T, n *process.Node, at time.Duration) {
	heapProfile(t, n)
	metrics := string(get(t, n, "/metrics"))
	for _, g := range gauges {
		_, rest, _ := strings.Cut(metrics, "\n"+g.metric+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || value <= 0 {
			t.Fatalf("%s of %s is %q", g.metric, n.Name, text)
		}
		r.add(n.Name+" "+g.name, g.tolerance, at, value/g.unit)
	}
	r.add(n.Name+" disk MiB", Tolerance{Share: 0.05, Slack: 1}, at, float64(sizeOf(n.Data()))/mebibyte)
}

// measureClient adds the latency of the commands since its last call.
func (r record) measureClient(c *client, at time.Duration) {
	times := c.takeTimes()
	if len(times) == 0 {
		return
	}
	for _, percent := range []int{50, 90} {
		r.add(fmt.Sprintf("%s p%d ms", c.name, percent), Tolerance{Share: 0.5, Slack: 0.2, TroughOnly: true},
			at, times[len(times)*percent/100].Seconds()*1000)
	}
}

// judge prints the verdicts, and fails the test if something has grown.
func (r record) judge(t *testing.T, length time.Duration) {
	t.Logf("%-24s %17s   %17s", "trough and peak", "second sixth", "last sixth")
	for _, name := range slices.Sorted(maps.Keys(r)) {
		v, err := Judge(r[name].samples, length, r[name].tolerance)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		line := fmt.Sprintf("%-24s %8.2f %8.2f   %8.2f %8.2f", name, v.Early.Trough, v.Early.Peak, v.Late.Trough, v.Late.Peak)
		if v.Grew {
			t.Error(line, "  has grown")
		} else {
			t.Log(line)
		}
	}
}

// csv returns all samples, as lines of name, second and value.
func (r record) csv() (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		for _, s := range r[name].samples {
			text = fmt.Appendf(text, "%s,%.0f,%.3f\n", name, s.At.Seconds(), s.Value)
		}
	}
	return text
}

// heapProfile makes the node collect its garbage, so that its heap has only what is live.
func heapProfile(t *testing.T, n *process.Node) []byte { return get(t, n, "/debug/pprof/heap?gc=1") }

func get(t *testing.T, n *process.Node, path string) []byte {
	response, err := (&http.Client{Timeout: lab.Patience}).Get("http://" + n.Admin + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s of %s: %s, %v", path, n.Name, response.Status, err)
	}
	return body
}

// sizeOf adds up the files of a directory. It ignores errors, because the node removes files meanwhile.
func sizeOf(dir string) (size int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += info.Size()
		}
		return nil
	})
	return size
}

// keep writes a file that helps to find what has grown.
func keep(t *testing.T, name string, content []byte) {
	if err := os.WriteFile(filepath.Join(t.ArtifactDir(), name), content, 0o644); err != nil {
		t.Error(err)
	}
}
