package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"kvstore/config"
	"kvstore/server/admin"
)

// writePlan prints the effect of a change.
func writePlan(out io.Writer, p admin.Plan) error {
	if !p.Changes {
		_, err := fmt.Fprint(out, planSummary(p))
		return err
	}
	slices.SortFunc(p.Nodes, func(a, b admin.PlanShare) int { return strings.Compare(a.Name, b.Name) })
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tSTATE\tDC\tRACK\tWEIGHT\tPARTITIONS\tSHARE\tIN\tKEYS\tOUT\tKEYS")
	for _, n := range p.Nodes {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%v\t%d -> %d\t%.1f%% -> %.1f%%\t%v\t%d\t%v\t%d\n", n.Name, n.State, n.DC, n.Rack, n.Weight,
			n.Before, n.After, 100*n.BeforeShare, 100*n.AfterShare, approxSize(n.InBytes), n.InKeys, approxSize(n.OutBytes), n.OutKeys)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, "\n", planSummary(p))
	return err
}

// planSummary describes the effect of a change in lines of text.
func planSummary(p admin.Plan) string {
	if !p.Changes {
		return fmt.Sprintf("nothing to change: the ring of epoch %d already matches, and no node is joining\n%s", p.Epoch, spanNote(p))
	}
	out := new(strings.Builder)
	if p.Before != p.After {
		fmt.Fprintf(out, "replicas of each partition: %s -> %s\n", p.Before, p.After)
	}
	if p.Moves > 0 {
		writeMoves(out, p)
	}
	if p.Paused {
		fmt.Fprintln(out, "transfers are paused until kvstore cluster move-resume")
	}
	return out.String() + notes(p)
}

// spanNote returns the note on transactions, the only one that a plan without changes prints.
func spanNote(p admin.Plan) string {
	if i := slices.IndexFunc(p.Notes, func(note string) bool { return strings.Contains(note, wouldSpan) }); i >= 0 {
		return "note: " + p.Notes[i] + "\n"
	}
	return ""
}

// writeMoves prints the amount of data that a plan moves, and an estimate of the time.
func writeMoves(out io.Writer, p admin.Plan) {
	at := fmt.Sprintf("at %v a second for each node (transfer.rate)", config.ByteSize(p.Rate))
	if p.Measured {
		at = fmt.Sprintf("at the current %v a second", approxSize(p.Rate))
	}
	if p.Parallel > 0 {
		at += fmt.Sprintf(", %s at a time (transfer.moves)", plural(p.Parallel, "partition"))
	}
	fmt.Fprintf(out, "%s to move, %d at least for these shares: about %v in %s, at least about %v %s\n",
		plural(p.Moves, "replica"), p.LeastMove, approxSize(p.Bytes), plural(int(p.Keys), "key"), duration(p.Seconds), at)
	fmt.Fprintln(out, "sizes are the keys of each partition times what a key takes on average on the disk of the node that has them")
	if p.Unsized > 0 {
		fmt.Fprintf(out, "the estimate omits %s, because no holder answered\n", plural(p.Unsized, "replica"))
	}
}

func notes(p admin.Plan) string {
	var b strings.Builder
	switch goes := p.Transfers - p.Moves; {
	case goes > 0:
		fmt.Fprintf(&b, "%s to drop, once the others have its data\n", plural(goes, "replica"))
	case p.Moves == 0:
		b.WriteString("no data has to move\n")
	}
	for _, note := range p.Notes {
		b.WriteString("note: " + note + "\n")
	}
	return b.String()
}

// approxSize formats an estimated size with at most one decimal.
func approxSize(bytes int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	v, unit := float64(bytes), 0
	for ; v >= 1024 && unit < len(units)-1; unit++ {
		v /= 1024
	}
	if unit == 0 || v >= 100 {
		return fmt.Sprintf("%.0f%s", v, units[unit])
	}
	return fmt.Sprintf("%.1f%s", v, units[unit])
}

// duration formats an estimated time.
func duration(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	if d < time.Second {
		return "a second"
	}
	return d.Round(time.Second).String()
}

// writeCluster prints the members, and a progress bar for each with unfinished transfers.
func writeCluster(out io.Writer, c admin.Cluster) error {
	perDC := ""
	if len(c.PerDC) > 0 {
		perDC = " (" + replicationText(&admin.Replication{PerDC: c.PerDC}) + ")"
	}
	fmt.Fprintf(out, "cluster %s at epoch %d: %s, %s with %s%s each\n", c.ClusterID, c.Epoch, plural(len(c.Members), "member"),
		plural(c.Partitions, "partition"), plural(c.Replicas, "replica"), perDC)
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
		fmt.Fprintf(out, "transfers are paused, %s left; to continue: kvstore cluster move-resume\n", plural(moving, "transfer"))
	case moving > 0:
		fmt.Fprintf(out, "%s: %d waiting, %d copying, %d switched\n", plural(moving, "transfer"), c.Waiting, c.Copying, c.Switched)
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
		fmt.Fprintf(out, "\n%s waiting for kvstore cluster commit; kvstore cluster plan shows its effect\n", plural(joining, "node"))
	}
	for _, m := range c.Members {
		if m.Alive == "dead" && m.State != "removed" && m.To+m.From > 0 {
			fmt.Fprintf(out, "\n%s is dead: %s with it wait for its return; if it will not return: kvstore cluster remove %s\n", m.Name, plural(m.To+m.From, "transfer"), m.Name)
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
		return movingText(m)
	}
	filled := int(barWidth * movedPart(m))
	return fmt.Sprintf("[%s%s] %s", strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled), movingText(m))
}

// movingText returns a member's progress, the partitions that it has to drop, and the reason for a
// delay.
func movingText(m *admin.NodeMoving) string {
	var parts []string
	if m.Planned > m.Done {
		parts = append(parts, movingProgress(m))
	}
	if m.Dropping > 0 {
		parts = append(parts, plural(m.Dropping, "partition")+" to drop")
	}
	if m.Reason != "" {
		parts = append(parts, "delayed: "+m.Reason)
	}
	return strings.Join(parts, "; ")
}

// movedPart returns the progress of a member's transfers, from 0 to 1.
func movedPart(m *admin.NodeMoving) float64 {
	if m.Planned <= m.Done {
		return 1
	}
	part := float64(m.Done + m.Copied)
	if m.AllBytes > 0 {
		part += float64(m.Moving-m.Copied) * min(float64(m.Bytes)/float64(m.AllBytes), 1)
	}
	return min(part/float64(m.Planned), 1)
}

func movingProgress(m *admin.NodeMoving) string {
	line := fmt.Sprintf("%d of %s", m.Done, plural(m.Planned, "partition"))
	if m.Moving > 0 {
		line += fmt.Sprintf(", %d moving", m.Moving)
	}
	if m.AllBytes > 0 {
		line += fmt.Sprintf(": %v of about %v", approxSize(m.Bytes), approxSize(m.AllBytes))
	}
	if m.Moving > 0 && m.Rate > 0 {
		line += fmt.Sprintf(", %v a second", approxSize(int64(m.Rate)))
	}
	if m.SecondsLeft > 0 {
		line += fmt.Sprintf(", about %v left", duration(m.SecondsLeft))
	}
	return line
}
