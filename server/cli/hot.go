package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"kvstore/server/admin"
	"kvstore/storage/plural"
)

// defaultTop is the default number of keys and partitions in kvstore status --hot.
const defaultTop = 10

func showHot(s *shell, client *admin.Client, addr string, top int, asJSON bool) error {
	h, err := client.Hot(context.Background(), top)
	if err != nil {
		return requestError(addr, err)
	}
	if asJSON {
		return writeJSON(s.stdout, h)
	}
	return writeHot(s.stdout, h)
}

// writeHot prints the busiest keys and partitions as tables.
func writeHot(out io.Writer, h admin.Hot) error {
	fmt.Fprintf(out, "%s reads and %s writes a second at %s; a request counts half after %vs\n",
		rate(h.Reads), rate(h.Writes), plural.Of(h.Members-h.Silent, "node"), h.HalfLife)
	if h.Silent > 0 {
		fmt.Fprintf(out, "%s did not answer, so the requests of its clients are missing\n", plural.Of(h.Silent, "node"))
	}
	if h.Withheld {
		fmt.Fprintln(out, "the names of keys need the node's password: use its configuration, or set KVSTORE_PASSWORD")
	} else if len(h.Keys) == 0 {
		fmt.Fprintln(out, "no key is much busier than others")
	} else {
		fmt.Fprintln(out)
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "KEY\tDB\tREADS/S\tWRITES/S\tSHARE\tPARTITION\tREPLICAS")
		for _, k := range h.Keys {
			name := `"` + k.Key + `"`
			if k.Beginning {
				name += fmt.Sprintf("... (%d bytes)", k.Bytes)
			}
			fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\t%d\t%s\n", name, k.Database, rate(k.Reads), rate(k.Writes), percent(k.Share), k.Partition, strings.Join(k.Replicas, " "))
		}
		if err := table.Flush(); err != nil {
			return err
		}
	}
	if len(h.Partitions) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PARTITION\tREADS/S\tWRITES/S\tSHARE\tREPLICAS")
	for _, p := range h.Partitions {
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\n", p.Partition, rate(p.Reads), rate(p.Writes), percent(p.Share), strings.Join(p.Replicas, " "))
	}
	return table.Flush()
}

// rate formats a number per second with appropriate precision.
func rate(v float64) string {
	if v > 0 && v < 10 {
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 0, 64)
}

// percent formats a fraction as a percentage.
func percent(v float64) string { return strconv.FormatFloat(100*v, 'f', 1, 64) + "%" }
