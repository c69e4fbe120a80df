package main

import (
	"bufio"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"kvstore/tests/lab"
)

// metrics has the sums of some nodes' metrics over all labels, by their names without the prefix.
type metrics map[string]float64

var web = http.Client{Timeout: lab.Patience, Transport: &http.Transport{DisableCompression: true, DisableKeepAlives: true}}

func measure(nodes []*lab.Node) (metrics, error) {
	m := metrics{}
	for _, n := range nodes {
		if err := m.add(n); err != nil {
			return nil, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
	}
	for _, name := range []string{"journal_recoveries_total", carries, logBytes, evictions} {
		if _, exists := m[name]; !exists {
			return nil, fmt.Errorf("the nodes have no metric %s", name)
		}
	}
	return m, nil
}

const carries, logBytes, evictions = "strict_carries_total", "storage_log_bytes_total", "evicted_keys_total"

// late is missing in release 0.5.0, which therefore has no such excuse.
const late = "partitions_late"

func (m metrics) add(n *lab.Node) error {
	response, err := web.Get("http://" + n.Admin + "/metrics")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if line, ok := strings.CutPrefix(lines.Text(), "kvstore_"); ok {
			value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			if err != nil {
				return err
			}
			m[line[:strings.IndexAny(line, "{ ")]] += value
		}
	}
	return lines.Err()
}

// growth returns by how much the sum of some metrics has grown.
func (m metrics) growth(before metrics, names ...string) (sum int) {
	for _, name := range names {
		sum += int(m[name] - before[name])
	}
	return sum
}
