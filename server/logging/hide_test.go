package logging

import (
	"strings"
	"testing"
	"time"
)

func TestHideKeys(t *testing.T) {
	var out strings.Builder
	log, err := Open(Options{Stderr: &out, Format: "console", Level: "info", HideKeys: true})
	if err != nil {
		t.Fatal(err)
	}
	log.Warn().Bytes("key", []byte(`a"private\`)).Str("peer", "n2").Msg("dropped")
	log.Close(time.Minute)
	if got := out.String(); !strings.Contains(got, "dropped key=hidden peer=n2") {
		t.Error(got)
	}
}
