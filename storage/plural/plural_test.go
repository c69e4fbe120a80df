package plural

import "testing"

func TestWordsAgreeWithTheNumber(t *testing.T) {
	for n, want := range []string{"0 nodes, 0 copies are", "1 node, 1 copy is", "2 nodes, 2 copies are"} {
		if got := Of(n, "node") + ", " + Either(n, "copy is", "copies are"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
