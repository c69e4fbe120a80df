package console

import (
	"encoding/json"
	"testing"
)

func TestNoSlowCommandsAreAnEmptyArray(t *testing.T) {
	if text, err := json.Marshal(RankSlow(nil)); err != nil || string(text) != "[]" {
		t.Errorf("the page gets %s, %v", text, err)
	}
}
