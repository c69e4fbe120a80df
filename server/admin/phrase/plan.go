package phrase

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/server/admin"
	"kvstore/storage/plural"
)

// WouldSpan marks the note of a plan on transactions that would span partitions.
const WouldSpan = "would span partitions"

// PlanSummary describes the effect of a change in lines of text.
func PlanSummary(p admin.Plan) string {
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
	if i := slices.IndexFunc(p.Notes, func(note string) bool { return strings.Contains(note, WouldSpan) }); i >= 0 {
		return "note: " + p.Notes[i] + "\n"
	}
	return ""
}

// writeMoves prints the amount of data that a plan moves, and an estimate of the time.
func writeMoves(out io.Writer, p admin.Plan) {
	at := fmt.Sprintf("at %v a second for each node (transfer.rate)", config.ByteSize(p.Rate))
	if p.Measured {
		at = fmt.Sprintf("at the current %v a second", Size(p.Rate))
	}
	if p.Parallel > 0 {
		at += fmt.Sprintf(", %s at a time (transfer.moves)", plural.Of(p.Parallel, "partition"))
	}
	fmt.Fprintf(out, "%s to move, %d at least for these shares: about %v in %s, at least about %v %s\n",
		plural.Of(p.Moves, "replica"), p.LeastMove, Size(p.Bytes), plural.Of(int(p.Keys), "key"), duration(p.Seconds), at)
	fmt.Fprintln(out, "sizes are the keys of each partition times what a key takes on average on the disk of the node that has them")
	if p.Unsized > 0 {
		fmt.Fprintf(out, "the estimate omits %s, because no holder answered\n", plural.Of(p.Unsized, "replica"))
	}
}

func notes(p admin.Plan) string {
	var b strings.Builder
	switch goes := p.Transfers - p.Moves; {
	case goes > 0:
		fmt.Fprintf(&b, "%s to drop, once the others have its data\n", plural.Of(goes, "replica"))
	case p.Moves == 0:
		b.WriteString("no data has to move\n")
	}
	for _, note := range p.Notes {
		b.WriteString("note: " + note + "\n")
	}
	return b.String()
}

// ReplicationOf converts a number of replicas to that of package ring.
func ReplicationOf(r *admin.Replication) ring.Replication {
	out := ring.Replication{N: r.N}
	for dc, n := range r.PerDC {
		out.PerDC = append(out.PerDC, ring.DCReplicas{DC: dc, N: n})
	}
	slices.SortFunc(out.PerDC, func(a, b ring.DCReplicas) int { return cmp.Compare(a.DC, b.DC) })
	return out
}

// Replication formats a number of replicas as the flag --replication takes it.
func Replication(r *admin.Replication) string {
	out := ReplicationOf(r)
	return ring.ReplicationText(out.N, out.PerDC)
}
