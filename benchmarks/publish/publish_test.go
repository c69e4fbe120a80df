package publish

import (
	"os"
	"path/filepath"
	"testing"
)

func pageWith(t *testing.T, text string) string {
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return page
}

func TestWriteReplacesOnlyItsBlock(t *testing.T) {
	const before = "title\n<!-- measured: a -->\nkept\n" + endMark + "<!-- measured: b -->\n"
	const after = endMark + "<!-- measured: c -->\nkept too\n" + endMark
	b := Block{pageWith(t, before+"old\n"+after), "b"}
	for range 2 {
		if err := (Run{"make it", "two cores\ngo1\n"}).Write(b, "new\n"); err != nil {
			t.Fatal(err)
		}
	}
	const want = before + "\nnew\n\n<sub>`make it` on two cores; go1</sub>\n\n" + after
	if got, err := os.ReadFile(b.Page); err != nil || string(got) != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

func TestMissingMarkChangesNothing(t *testing.T) {
	for _, text := range []string{"", endMark, "<!-- measured: b -->\n", "<!-- measured: b -->\ntext\n<!-- measured: c -->\n" + endMark} {
		b := Block{pageWith(t, text), "b"}
		if Check(b) == nil || (Run{}).Write(b, "new\n") == nil {
			t.Errorf("no error for %q", text)
		}
		if got, err := os.ReadFile(b.Page); err != nil || string(got) != text {
			t.Errorf("%q has become %q: %v", text, got, err)
		}
	}
	if Check(Block{filepath.Join(t.TempDir(), "none.md"), "b"}) == nil {
		t.Error("no error without a page")
	}
}

func TestCount(t *testing.T) {
	for n, want := range map[float64]string{0: "0", 999.4: "999", 999.5: "1,000", 33149: "33,149", 2343744: "2,343,744"} {
		if got := Count(n); got != want {
			t.Errorf("%v: got %s, want %s", n, got, want)
		}
	}
}
