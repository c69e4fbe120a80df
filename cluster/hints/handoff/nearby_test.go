package handoff

import (
	"slices"
	"testing"

	"kvstore/cluster/hints"
)

func TestReplicaOwesWhatItCannotPassOn(t *testing.T) {
	w := newWorld(t)
	k := w.key("k", true)
	w.prompt[w.replicas(k)[0]] = true // and does not answer
	answer, err := w.serveBatch(t.Context(), hints.AppendItem(nil, &hints.Item{Key: k, Object: object(t, "v")}), true)
	if a, _ := hints.DecodeAnswer(answer, 1); err != nil || !slices.Equal(a.Held, []bool{true}) {
		t.Fatalf("%v, %v", a, err)
	}
	if got := w.hints.Targets(); !slices.Equal(got, slices.Sorted(slices.Values(w.replicas(k)))) {
		t.Errorf("hints are kept for %v, and the other replicas are %v", got, w.replicas(k))
	}
}
