package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"kvstore/server/admin"
	"kvstore/server/admin/phrase"
	"kvstore/storage/plural"
)

// writePlan prints the effect of a change.
func writePlan(out io.Writer, p admin.Plan) error {
	if !p.Changes {
		_, err := fmt.Fprint(out, phrase.PlanSummary(p))
		return err
	}
	slices.SortFunc(p.Nodes, func(a, b admin.PlanShare) int { return strings.Compare(a.Name, b.Name) })
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tSTATE\tDC\tRACK\tWEIGHT\tPARTITIONS\tSHARE\tIN\tKEYS\tOUT\tKEYS")
	for _, n := range p.Nodes {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%v\t%d -> %d\t%.1f%% -> %.1f%%\t%v\t%d\t%v\t%d\n", n.Name, n.State, n.DC, n.Rack, n.Weight,
			n.Before, n.After, 100*n.BeforeShare, 100*n.AfterShare, phrase.Size(n.InBytes), n.InKeys, phrase.Size(n.OutBytes), n.OutKeys)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, "\n", phrase.PlanSummary(p))
	return err
}

// writeCluster prints the members, and a progress bar for each with unfinished transfers.
func writeCluster(out io.Writer, c admin.Cluster) error {
	perDC := ""
	if len(c.PerDC) > 0 {
		perDC = " (" + phrase.Replication(&admin.Replication{PerDC: c.PerDC}) + ")"
	}
	fmt.Fprintf(out, "cluster %s at epoch %d: %s, %s with %s%s each\n", c.ClusterID, c.Epoch, plural.Of(len(c.Members), "member"),
		plural.Of(c.Partitions, "partition"), plural.Of(c.Replicas, "replica"), perDC)
	if c.Upgrade != "" {
		fmt.Fprintln(out, c.Upgrade)
	}
	if c.FewPartitions != "" {
		fmt.Fprintln(out, c.FewPartitions)
	}
	if c.LocalPrimaries {
		fmt.Fprintln(out, "each data centre has its own primaries")
	}
	if len(c.Preferred) > 0 {
		fmt.Fprintln(out, "preferred primaries:", strings.Join(c.Preferred, ", "))
	}
	if c.Generation > 0 {
		fmt.Fprintf(out, "it was recovered by force: generation %d\n", c.Generation)
	}
	moving := c.Waiting + c.Copying + c.Switched
	switch {
	case moving > 0 && c.Paused:
		fmt.Fprintf(out, "transfers are paused, %s left; to continue: kvstore cluster move-resume\n", plural.Of(moving, "transfer"))
	case moving > 0:
		fmt.Fprintf(out, "%s: %d waiting, %d copying, %d switched\n", plural.Of(moving, "transfer"), c.Waiting, c.Copying, c.Switched)
	case c.Paused:
		fmt.Fprintln(out, "no transfers; new ones are paused until kvstore cluster move-resume")
	default:
		fmt.Fprintln(out, "no transfers")
	}
	fmt.Fprintln(out)
	slices.SortFunc(c.Members, func(a, b admin.ClusterMember) int { return strings.Compare(a.Name, b.Name) })
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tMEMBER\tSTATE\tDC\tRACK\tWEIGHT\tPARTITIONS\tTO COME\tTO GO\tID")
	joining := 0
	for _, m := range c.Members {
		name := m.Name
		if m.ID == c.Self {
			name += "*"
		}
		if m.State == "joining" {
			joining++
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\t%s\n", name, m.State, m.Alive, m.DC, m.Rack, weightText(m), share(m.Partitions, c.Partitions), m.To, m.From, m.ID)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if joining > 0 {
		fmt.Fprintf(out, "\n%s waiting for kvstore cluster commit; kvstore cluster plan shows its effect\n", plural.Of(joining, "node"))
	}
	for _, m := range c.Members {
		if m.Alive == "dead" && m.State != "removed" && m.To+m.From > 0 {
			fmt.Fprintf(out, "\n%s is dead: %s with it wait for its return; if it will not return: kvstore cluster remove %s\n", m.Name, plural.Of(m.To+m.From, "transfer"), m.Name)
		}
	}
	for _, m := range c.Members {
		if m.FullWeight > 0 {
			fmt.Fprintf(out, "\n%s has a reduced share because its disk was almost full (cluster.auto_weight); to restore it: kvstore cluster weight %s %v\n", m.Name, m.Name, m.FullWeight)
		}
	}
	return writeMoving(out, c.Members)
}

// weightText formats the weight of a member, and its full weight if that is higher.
func weightText(m admin.ClusterMember) string {
	if m.FullWeight == 0 {
		return fmt.Sprint(m.Weight)
	}
	return fmt.Sprintf("%v of %v", m.Weight, m.FullWeight)
}

// writeMoving prints the progress bars.
func writeMoving(out io.Writer, members []admin.ClusterMember) (err error) {
	first := true
	for _, m := range members {
		if m.Moves == nil {
			continue
		}
		if first {
			fmt.Fprintln(out)
			first = false
		}
		_, err = fmt.Fprintf(out, "%-8s %s\n", m.Name, movingLine(m.Moves))
	}
	return err
}

// movingLine returns movingText, behind a progress bar if transfers are unfinished.
func movingLine(m *admin.NodeMoving) string {
	if m.Planned <= m.Done {
		return phrase.Moving(m)
	}
	filled := int(barWidth * phrase.MovedPart(m))
	return fmt.Sprintf("[%s%s] %s", strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled), phrase.Moving(m))
}
