package reads

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// The table of states in the package comment lists the transitions that the code allows.
func TestPackageCommentListsTheTransitions(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for s := readIdle + 1; s < readDone; s++ {
		var next []string
		for n := range readStates {
			if readNext[s]>>n&1 != 0 {
				next = append(next, n.String())
			}
		}
		if row := `(?m)^//\t` + s.String() + ` .*  ` + strings.Join(next, " ") + `$`; !regexp.MustCompile(row).Match(doc) {
			t.Errorf("no row says that %v is followed by %v", s, next)
		}
	}
}

// A late answer of a replica is merged with the earlier one of its fallback.
func TestLateAnswerIsMergedWithThatOfFallback(t *testing.T) {
	var replica, fallback, both vclock.Object
	for i, o := range []*vclock.Object{&replica, &fallback} {
		value := vclock.Sibling{Kind: vclock.String, Value: []byte(strings.Repeat(string(rune('a'+i)), 9*(i+1)))}
		if _, err := o.Update(vclock.Dot{Node: vclock.Incarnation(2 - i), Time: hlc.Timestamp(i+1) << 20}, nil, value); err != nil {
			t.Fatal(err)
		}
	}
	vclock.Merge(&both, &fallback, &replica)
	var o readOp
	o.answered[1].object = fallback.Append(make([]byte, 0, 1024))
	o.join(1, &wire.Message{Object: replica.Append(nil)})
	if got, want := o.answered[1].object, both.Append(nil); string(got) != string(want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// A rotation picks each position equally often, and each set of positions, too.
func TestRotationPicksEvenly(t *testing.T) {
	for n := 2; n <= 7; n++ {
		for picks := 1; picks < n; picks++ {
			var asked [quorum.MaxPositions]int
			pairs := make(map[uint64]int)
			const rounds = 20000
			for i := range rounds {
				left, taken := uint64(1)<<uint(n)-1, uint64(0)
				for range picks {
					pos := rotation(i+1).pick(left, left, 0)
					left &^= 1 << uint(pos)
					taken |= 1 << uint(pos)
					asked[pos]++
				}
				pairs[taken]++
			}
			if work := asked[:n]; !isEven(work) {
				t.Errorf("%d of %d: %v", picks, n, work)
			}
			for set, times := range pairs {
				if part := float64(rounds) / float64(len(pairs)); float64(times) < 0.6*part || float64(times) > 1.4*part {
					t.Errorf("%d of %d: %b is picked %d times, want about %.0f", picks, n, set, times, part)
				}
			}
		}
	}
	if got := rotation(5).pick(0, 0, 0); got != -1 {
		t.Errorf("picked %d of an empty set", got)
	}
}

// isEven reports whether each number is within a tenth of the average.
func isEven(work []int) bool {
	sum := 0
	for _, w := range work {
		sum += w
	}
	part := float64(sum) / float64(len(work))
	return float64(slices.Max(work)) <= 1.1*part && float64(slices.Min(work)) >= 0.9*part
}
