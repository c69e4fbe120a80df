package harness

import (
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	for _, c := range []struct {
		table Table
		want  string
	}{
		{Table{Text: 2, Groups: []string{"", "", "operations/s", "", "latency ms", "server/op"}, Rows: [][]string{
			{"workload", "server", "median", "min-max", "p50", "CPU µs"},
			{"SET -P 1", "redis cluster", "87.0k", "86.0k-88.1k", "0.30", "10.00"},
			{"", "kvstore", "83.0k", "79.0k-101.0k", "0.31", ""},
		}}, `
                         operations/s          latency ms  server/op
workload  server         median       min-max         p50     CPU µs
SET -P 1  redis cluster   87.0k   86.0k-88.1k        0.30      10.00
          kvstore         83.0k  79.0k-101.0k        0.31
`},
		{Table{Text: 1, Groups: []string{"", "completed", "", "refused", "p99 ms"}, Rows: [][]string{
			{"nodes", "ops/s", "of peak", "ops/s", ""},
		}}, `
       completed       refused  p99 ms
nodes  ops/s  of peak    ops/s
`},
		{Table{Rows: [][]string{{"keys", "RSS MB"}, {"1000000", "163"}}}, `
   keys  RSS MB
1000000     163
`},
	} {
		var got strings.Builder
		if err := c.table.Write(&got); err != nil {
			t.Fatal(err)
		}
		if got.String() != c.want[1:] {
			t.Errorf("got\n%s\nwant%s", got.String(), c.want)
		}
	}
}

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		values []float64
		want   float64
	}{{[]float64{3}, 3}, {[]float64{4, 1}, 2.5}, {[]float64{9, 1, 5}, 5}, {[]float64{8, 1, 3, 2}, 2.5}} {
		if got := Median(c.values); got != c.want {
			t.Errorf("median of %v = %v, want %v", c.values, got, c.want)
		}
	}
}

func TestFields(t *testing.T) {
	const text = "processor\t: 0\nmodel name\t: A Processor: fast\nmodel name\t: Another\nVmHWM:\t    9012 kB\nThreads:\t1\n"
	if got := Field([]byte(text), "model name"); got != "A Processor: fast" {
		t.Errorf("model name %q", got)
	}
	for name, want := range map[string]int64{"VmHWM": 9012, "VmSwap": 0, "Threads": 0} {
		if got := kilobytes([]byte(text), name); got != want {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
	if got := parseRedisVersion("Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=1"); got != "7.0.15" {
		t.Errorf("Redis %q", got)
	}
}

func TestWithRange(t *testing.T) {
	for want, values := range map[string][]float64{
		"2.0 (1.0–9.0)": {9, 1, 2},
		"2.5 (1.0–9.0)": {9, 1, 3, 2},
		"7.0 (7.0–7.0)": {7},
	} {
		if got := WithRange(values, Digits(1)); got != want {
			t.Errorf("%v: got %s, want %s", values, got, want)
		}
	}
}
