package failing

import (
	"os"
	"testing"
)

func TestPasses(t *testing.T)  { t.Log("noise") }
func TestFails(t *testing.T)   { t.Error("the reason") }
func TestCrashes(t *testing.T) { t.Log("the last words"); os.Exit(1) }
